"""Text output of the differences between snapshots' objects."""

from orchestrator.core.model.cost import Changes, ResourceCost
from orchestrator.core.objects.differences import FieldChange
from orchestrator.core.report.objects.contents import ChangedObject, change_lines

ROWS = (
    ResourceCost(
        resource="configmaps",
        namespace="shop",
        created=Changes(total=1, names=("shop/new",)),
        changed=Changes(total=1, names=("shop/flags",)),
    ),
    ResourceCost(resource="nodes", changed=Changes(total=1, names=("w1",))),
)


def test_changed_fields_are_listed_under_their_object() -> None:
    fields = (
        FieldChange(path="data.tea", old="3", new=None),
        FieldChange(path="data.conf", old="a\nb\nc", new="a\n  \x1b[2Jx\nc"),
    )
    changed = (
        ChangedObject(resource="configmaps", namespace="shop", name="flags", fields=fields),
        ChangedObject(resource="nodes", namespace="", name="w1", fault="the object is damaged"),
    )
    assert list(change_lines(ROWS, changed)) == [
        "+ configmaps shop/new",
        "~ configmaps shop/flags",
        '    data.tea: "3" -> null',
        "    data.conf:",
        "      @@ -2 +2 @@",
        "      -b",
        "      +  ?[2Jx",
        "~ nodes w1",
        "    cannot be read: the object is damaged",
    ]
