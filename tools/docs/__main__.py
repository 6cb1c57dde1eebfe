"""`make docs-reference`: write the generated pages of docs/reference/."""

from tools.docs import PAGES

for path, page in PAGES.items():
    path.write_text(page(), encoding="utf-8")
    print(path)
