# The images of container/upgrade, which sources this file. Those of both services have these tags:
#   previous      ran before the last upgrade
#   running       ran when the last command began
#   newer, older  the targets of an upgrade and of a rollback
#   pinned        replaces PENNCLOUD_IMAGE after a rollback
cloud=localhost/penncloud
address=localhost/penncloud-address
# The previous release, for a cloud that was upgraded without keeping its image.
previous_commit=6b6faf209dc96b664ed45fb736c03def5eea1959
# Of two equal variables in .env, the later one counts.
pin="PENNCLOUD_IMAGE=$cloud:pinned # rolled back; the next upgrade removes this line"

# Sets `project`, its `services` with our images, and the `configured` image of the cloud.
read_project() {
    grep -vxF "$pin" .env >"$work/env"
    docker compose --env-file "$work/env" config >"$work/compose.yaml"
    project=$(sed -n 's/^name: //p' "$work/compose.yaml")
    services=$(docker compose config --services | grep -x -e cloud -e address)
    configured=$(sed -n '/^  cloud:/,/^  [^ ]/s/^    image: //p' "$work/compose.yaml")
    PENNCLOUD_IMAGE=$cloud:pinned docker compose config --images | grep -qxF $cloud:pinned ||
        fail "name the cloud's image with PENNCLOUD_IMAGE in .env, and not in a Compose file" 2
}

has_address() {
    echo "$services" | grep -qx address
}

id_of() {
    docker image inspect --format '{{.Id}}' "$1" 2>/dev/null || true
}

python_in() {
    docker run --rm --pull=never --network=none --entrypoint=python "$1" -Pc "$2"
}

# constant_of IMAGE NAME: prints 0 if the image is missing, broken or too old.
constant_of() {
    python_in "$1" "from penncloud.rpc.registration import $2; print($2)" 2>/dev/null || echo 0
}

release_of() {
    python_in "$1" "from importlib.metadata import version; print(version('penncloud'))" 2>/dev/null || echo "$1"
}

has_hooks() {
    python_in "$1" "import $hooks"
}

# With containerd's store of images, each build gives the same content another id.
content_of() {
    docker image inspect --format '{{json .RootFS}} {{json .Config.Entrypoint}} {{json .Config.Env}}' "$1" 2>/dev/null || true
}

is_running() {
    [ "$(content_of "$cloud:$1")" = "$(content_of $cloud:running)" ]
}

# A release without a floor cannot be rolled back any further.
has_no_floor() {
    [ "$(constant_of $cloud:running COMPATIBILITY_FLOOR)" = 0 ] && [ "$(constant_of $cloud:running DATA_VERSION)" != 0 ]
}

# copy_tag FROM TO
copy_tag() {
    for name in $cloud $address; do
        docker tag "$name:$1" "$name:$2" 2>/dev/null || docker rmi "$name:$2" >/dev/null 2>&1 || true
    done
}

tag_running_images() {
    docker tag "$(inspect '{{.Image}}')" $cloud:running ||
        fail 'Docker no longer has the image of the container. Run `docker compose up --detach --force-recreate` first'
    if has_address && [ -n "$(id_of $address)" ]; then
        docker tag $address $address:running
    fi
}

# build DIRECTORY TAG SERVICE...: uses the project's options, but leaves its images alone.
build() {
    context=$1 tag=$2
    shift 2
    echo "services:" >"$work/build.yaml"
    for service; do
        name=$cloud
        [ "$service" = cloud ] || name=$address
        echo "  $service: {image: '$name:$tag', build: {context: '\${CONTEXT}'}}" >>"$work/build.yaml"
    done
    CONTEXT=$context docker compose --file "$work/compose.yaml" --file "$work/build.yaml" build "$@" >&2 </dev/null ||
        fail "the image cannot be built. Nothing was changed"
}

# pull IMAGE TAG: IMAGE keeps its meaning on this host, or the next `docker compose up` would skip the checks.
pull() {
    before=$(id_of "$1")
    [ -z "$before" ] || docker tag "$1" $cloud:before-pull
    if ! docker pull "$1" >&2; then
        [ -n "$before" ] || fail "there is no image $1. Nothing was changed"
        say "Warning: $1 cannot be pulled. Using the copy on this host."
    fi
    docker tag "$1" "$cloud:$2"
    if [ -n "$before" ]; then
        [ "$before" = "$(id_of "$1")" ] || docker tag $cloud:before-pull "$1"
        docker rmi $cloud:before-pull >/dev/null
    fi
}

get_newer_images() {
    if [ "$configured" = $cloud ]; then
        build "$clone" newer $services
    else
        pull "$configured" newer
        ! has_address || build "$clone" newer address
    fi
}

get_older_images() {
    kept=$(constant_of $cloud:previous DATA_VERSION)
    copy_tag previous older
    if [ -d "$source" ]; then
        build "$source" older $services
    elif [ -n "$source" ]; then
        docker tag "$source" $cloud:older 2>/dev/null || pull "$source" older
    elif [ "$kept" = 0 ] || [ "$kept" -lt "$(constant_of $cloud:running COMPATIBILITY_FLOOR)" ]; then
        advice='Name its image or checkout: `penncloud upgrade --rollback SOURCE`'
        [ "$configured" = $cloud ] || fail "no image of the previous release was kept. $advice"
        say "No image of the previous release was kept. Building it from the history of the clone"
        git archive --prefix=source/ --output="$work/source.tar" $previous_commit ||
            fail "git cannot read the previous release in $clone. $advice"
        tar -x --same-permissions -C "$work" -f "$work/source.tar"
        build "$work/source" older $services
    fi
    [ "$(constant_of $cloud:older DATA_VERSION)" != 0 ] || fail "that image is broken or too old. Nothing was changed"
}

# select_images TAG: makes `docker compose up` use these images.
select_images() {
    if has_address && [ -n "$(id_of "$address:$1")" ]; then
        docker tag "$address:$1" $address || return
    fi
    if [ "$(id_of "$configured")" = "$(id_of "$cloud:$1")" ]; then
        write_pin ""
    elif [ "$configured" = $cloud ] || [ "$1" = newer ]; then
        docker tag "$cloud:$1" "$configured" && write_pin ""
    else
        # A name from a registry may contain the number of another release, and a pull would reset it.
        docker tag "$cloud:$1" $cloud:pinned && write_pin "$pin"
    fi
}

# write_pin LINE: an empty one removes the pin. Writes only if necessary, because the disk may be full.
write_pin() {
    if [ -z "$1" ]; then
        grep -qxF "$pin" .env || return 0
    fi
    settings=$(readlink -f .env)
    cp -p "$settings" "$settings.new" || return
    grep -vxF "$pin" "$settings" >"$settings.new" || return
    [ -z "$1" ] || echo "$1" >>"$settings.new" || return
    sync "$settings.new" && mv "$settings.new" "$settings"
}
