# The orchestrator in a container: see docs/install.md. dist/ must contain exactly one wheel.
FROM python:3.15-slim

COPY dist/*.whl tests/constraints.txt /tmp/release/
RUN set -eu; \
    wheel=$(echo /tmp/release/*.whl); \
    pip install --no-cache-dir --root-user-action=ignore --constraint /tmp/release/constraints.txt "${wheel}[age,objects]"; \
    rm -r /tmp/release

# Any user id works: SSH keys are mounted into this home, and a run writes its files to the mounted directory /work.
# Debian has a group `operator` already.
RUN useradd --uid 1000 --no-user-group --create-home operator && chmod 755 /home/operator
ENV HOME=/home/operator XDG_STATE_HOME=/work/orchestrator-state
USER operator
WORKDIR /work
ENTRYPOINT ["orchestrator"]
