# The benchmarks in their shortest form.
source "$(dirname "$0")/_container.sh" || exit
ln -s /usr/bin/python3 /usr/local/bin/python

python -m bench.chat --people 2 --channels 1 --rate 2 --seconds 1 --history 10 --no-peer --set http.workers=0
python -m bench.day --setups single --users 2 --messages 1 --files 1 --arrival 0 --seconds 0.1
python -m bench.documents --single --people 2 --seconds 1 --warm-up 0 --edits 1 --openings 1 --no-peer
python -m bench.engine --cells 1000 --runs 1 --stores ours,sqlite3
python -m bench.everyday --against none --requests 1 --rounds 1 --settle 0
python -m bench.files --megabytes 1 --settle 0 --set http.workers=0
python -m bench.idle --tablets 1 --seconds 0.1 --settle 0 --set http.workers=0
python -m bench.kv --quick --systems penncloud --clients 1 --loads get --failovers 0
python -m bench.mail --messages 16 --pages 80 --pause 0
python -m bench.mail_search --messages 20
python -m bench.mail_sync --messages 300
python -m bench.webdav --megabytes 1 --files 2
python -m bench.fairness --items 20 --single
python -m bench.write_path --clients 1 --seconds 0.01
