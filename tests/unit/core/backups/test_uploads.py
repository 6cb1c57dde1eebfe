"""Which upload commands are accepted, and how the uploader's state is reported."""

from contextlib import nullcontext
from dataclasses import replace

import pytest

from orchestrator.core.backups.schedule_losses import refuse_unsafe_upload
from orchestrator.core.backups.uploads import read_upload_status, upload_program, validate_upload_command
from orchestrator.core.report.backups.monitoring import prometheus_metrics
from orchestrator.errors import RefusedError, UsageError
from tests.unit.core.backups.sample_schedule import ON_ONE, master_schedule, nagios, schedule_files, status_of


@pytest.mark.parametrize(
    ("command", "program"),
    [
        ('scp "$FILE" backup@vault:etcd/', "scp"),
        ('/opt/rsync --password-file=/root/key -tR "${NAME}" vault::etcd', "/opt/rsync"),
        ('TOKEN="$(cat /root/token)" store "$FILE"', ""),
        ('curl -u "me:$(cat /root/p)" -T $FILE https://v:8443/', "curl"),
        ('curl -H "Authorization: Bearer $(cat /t)" -T $FILE v', "curl"),
        ("curl --key /root/k.pem -T $FILE v", "curl"),
        ("aws s3api put-object --key etcd/$NAME --body $FILE", "aws"),
        ("openssl enc -pass file:/root/p -in $FILE | store 2>&1", "openssl"),
        ("sshpass -f /root/p scp -p $FILE v:", "sshpass"),
        ("rsync -u $FILE vault:etcd", "rsync"),
        ("bash -e -o pipefail -c 'gzip <$FILE | store'", "bash"),
        ("rclone --password-command /root/p copy $FILE s: && sync", "rclone"),
    ],
)
def test_accepted_command(command: str, program: str) -> None:
    assert upload_program(validate_upload_command(command, with_wal=False)) == program


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("", "neither"),
        ("rclone copyto $FILENAME store:etcd/", "neither"),
        ('scp "$FILE" vault:', "WAL directories separate"),
        ("cp $NAME /mnt\n# format: 9", "one line"),
        ("AWS_SECRET_ACCESS_KEY=hunter2 aws s3 cp $FILE s3://etcd/$NAME", "credentials"),
        ("curl -T $FILE https://me:hunter2@vault/$NAME", "credentials"),
        ("rclone --s3-secret-access-key hunter2 $NAME", "credentials"),
        ("rclone --sftp-pass=/hunter2 $NAME", "credentials"),
        ("curl -u me:hunter2 $NAME", "credentials"),
        ("/bin/curl -fsSume:hunter2 $NAME", "credentials"),
        ("curl --user 'me:hunter2' $NAME", "credentials"),
        ('curl -H "Authorization: Bearer hunter2" $NAME', "credentials"),
        ('curl -H "X-Auth-Token: hunter2" $NAME', "credentials"),
        ("gpg -c --passphrase hunter2 $NAME", "credentials"),
        ("openssl enc -pass pass:hunter2 $NAME", "credentials"),
        ("sshpass -p hunter2 scp $NAME", "credentials"),
        ("lftp -u me,hunter2 $NAME", "credentials"),
        ("az storage blob upload --account-key hunter2 $NAME", "credentials"),
        ("ssh vault 'curl -u me:hunter2' $NAME", "credentials"),
        ("sh -c 'gzip <$NAME | store'", "inner shell"),
        ("store $NAME &", "background"),
        ("store <(gzip <$NAME)", "background"),
        ("gzip <$NAME >x && store x; rm x", "unnoticed"),
    ],
)
def test_refused_command(command: str, words: str) -> None:
    with pytest.raises(UsageError, match=words) as raised:
        validate_upload_command(command, with_wal=True)
    assert "hunter2" not in raised.value.message


@pytest.mark.parametrize(
    ("records", "units", "words", "failed"),
    [
        ("installed 9000", {}, "not run yet", 0),
        ("good 6400", {}, "complete as of", 0),
        ("good 9000\npending 2", {}, "2 files waiting", 0),
        ("good 9000\nolder 6 2 9000", {}, "6 older files failed", 0),
        ("good 6399\nlast 9900 skipped", {}, "not caught up", 1),
        ("installed 1", {}, "not caught up", 1),
        ("good 999999", {}, "in the future", 1),
        ("good 9000\nlast 9900 failed for a.db: exit 7", {}, "a.db: exit 7; see journalctl -u up.service", 1),
        ("good 9000", {"failed": "up.service"}, "the upload failed", 1),
        ("good 9000", {"active": ""}, "timer is not running", 1),
    ],
)
def test_text_nagios_and_metrics_agree(records: str, units: dict[str, str], words: str, failed: int) -> None:
    upload = read_upload_status({"uploader": f"unit up\n{records}", "clock": "10000", "active": "up.timer"} | units)
    status = status_of(master_schedule(upload=upload))
    text = str(status.lines())
    assert words in text
    assert ("retention deletes" in text) == bool(failed)
    assert nagios(status).code == failed
    assert f'upload_failed{{cluster="prod-1",host="master-1"}} {failed}' in prometheus_metrics(status)


@pytest.mark.parametrize(
    ("command", "problem"),
    [
        ('curl -sS -T "$FILE" https://vault/$NAME', "refuses"),
        ('gzip <$FILE | /usr/bin/curl --fail-early -T - "$URL"', "refuses"),
        ('curl -w "%{http_code}" -T "$FILE" https://vault/', "refuses"),
        ("curl -ofile --data-binary @$NAME https://vault/", "refuses"),
        ('HOME=/x timeout 60 curl -T "$FILE" https://vault/', "refuses"),
        ('trickle -u 500 curl -T "$FILE" https://vault/', "refuses"),
        ("""sh -c 'curl -T "$FILE" https://vault/'""", "refuses"),
        ('echo "put $FILE" | sftp vault', "refuses"),
        ('echo "put $FILE" | sftp -oPubkeyAuthentication=yes vault', "refuses"),
        ('curl -fsS -T "$FILE" https://vault/', "redirect"),
        ('curl -sSLf -T "$FILE" https://vault/', "redirect"),
        ('curl -T "$FILE" https://vault/ --fail-with-body', "redirect"),
        ('curl -sS -o /dev/null -w "%{http_code}" -T "$FILE" "https://HOST/$NAME" | grep -q ^2', None),
        ('code=$(curl -w "%{http_code}" -T "$FILE" https://vault/); test "$code" = 201', None),
        ('test "$(curl -w %{response_code} -T $FILE https://vault/)" = 201', None),
        ('curl -K /root/curlrc -T "$FILE"', None),
        ('curl -T "$FILE" sftp://vault/', None),
        ('rclone copyto "$FILE" store:; curl https://heartbeat/ping', None),
        ('echo "put $FILE" | sftp -qb - vault', None),
        ('rclone copyto "$FILE" sftp:etcd/', None),
        ('cp "$FILE" /srv/sftp', None),
        ('sudo -u sftp cp "$FILE" /srv/sftp', None),
    ],
)
def test_command_that_ignores_a_refusal_is_refused_if_new_and_a_warning_if_installed(command, problem):
    settings = replace(ON_ONE, upload=validate_upload_command(command, with_wal=False))
    refuse_unsafe_upload(settings, settings, unencrypted=False)
    with pytest.raises(RefusedError, match="exits with 0") if problem == "refuses" else nullcontext():
        refuse_unsafe_upload(ON_ONE, settings, unencrypted=True)
    status = status_of(master_schedule(files=schedule_files(settings)["master-1"]))
    assert [problem in each.what for each in status.verdict.problems] == ([True] if problem else [])
    assert nagios(status).code == (1 if problem == "refuses" else 0)
