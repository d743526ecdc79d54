# PennCloud in one process. docs/running/container.md explains how to build and run it.

# Another image needs apt, and a python3 of this version with the module venv.
ARG BASE=python:3.14-slim

FROM ${BASE} AS system
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
        ca-certificates coturn libcap2-bin libseccomp2 \
    && apt-get clean && rm -rf /var/lib/apt/lists/*
# The base image has no bytecode, and the cloud's user cannot write it. Each process would compile it again.
RUN python3 -m compileall -q -x site-packages "$(python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"

FROM system AS build
COPY . /source
RUN python3 -m venv /opt/penncloud \
    && /opt/penncloud/bin/pip install --no-cache-dir -c /source/penncloud/constraints.txt '/source[postgres]' \
    && /opt/penncloud/bin/pip uninstall --yes pip

FROM system
# With OFFICE=yes, the viewer shows the pages of office files, and not only their text.
ARG OFFICE=no
RUN if [ "$OFFICE" = yes ]; then apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
        libreoffice-writer-nogui libreoffice-calc-nogui libreoffice-impress-nogui libreoffice-draw-nogui \
        fonts-liberation fonts-crosextra-carlito fonts-crosextra-caladea \
    && apt-get clean && rm -rf /var/lib/apt/lists/*; fi
# With FLOATING_ADDRESS=yes, the image can run the service `address` of compose.yaml.
ARG FLOATING_ADDRESS=no
RUN if [ "$FLOATING_ADDRESS" = yes ]; then apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends iproute2 keepalived socat \
    && apt-get clean && rm -rf /var/lib/apt/lists/*; fi
# Only `low-ports` can gain a right: see container/start.
RUN find / -xdev -type f -perm /6000 -exec chmod a-s {} + \
    && cp /usr/bin/setpriv /usr/local/bin/low-ports \
    && setcap cap_net_bind_service=ep /usr/local/bin/low-ports
COPY --from=build /opt/penncloud /opt/penncloud
COPY container/start container/check-health /opt/penncloud/bin/
# A new volume gets the owner of the directory at which it is mounted.
RUN useradd --uid 10001 --user-group --home-dir /srv --shell /usr/sbin/nologin penncloud \
    && install --directory --owner penncloud --group penncloud --mode 700 /srv/penncloud-data /srv/backups \
    && chown penncloud:penncloud /srv \
    && ln -s address/socket /run/penncloud-address.socket \
    && chmod 755 /opt/penncloud/bin/start /opt/penncloud/bin/check-health
ENV PATH=/opt/penncloud/bin:/usr/local/bin:/usr/bin:/bin LANG=C.UTF-8 PENNCLOUD_CONTAINER=cloud
USER 10001:10001
# Commands read and write their files here, such as the recovery key.
WORKDIR /srv
VOLUME /srv /srv/penncloud-data
# Pages, incoming mail, IMAP and submission, unless options of `penncloud up` choose other ports.
EXPOSE 8080 2500 8143 8587 3478 3478/udp
HEALTHCHECK --interval=30s --timeout=20s --start-period=120s CMD ["check-health"]
ENTRYPOINT ["start"]
CMD []
