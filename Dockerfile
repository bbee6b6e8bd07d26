# docs/guides/docker.md has the options with which Systems and Pods run in this image.
FROM debian:12.13-slim

# These have no version, because Debian's mirrors drop one as soon as it has a security update.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates curl git procps python3-venv \
    && rm -rf /var/lib/apt/lists/*

COPY . /usr/src/ha
RUN /usr/src/ha/.ci/pinned-environment python3 /opt/ha \
    && ln -s /opt/ha/bin/ha /usr/local/bin/ha

# The owner of the folder that you mount. The cache exists, so that a volume in its place gets the same owner.
ARG USER_ID=1000
RUN useradd --create-home --no-log-init --shell /bin/bash --uid "$USER_ID" ha \
    && install --directory --owner ha --group ha /home/ha/.cache /project

USER ha
ENV LANG=C.UTF-8
WORKDIR /project
ENTRYPOINT ["ha"]
