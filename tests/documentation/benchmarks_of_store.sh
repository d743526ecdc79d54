# The benchmarks of the store and of idle servers, in their shortest form.
source "$(dirname "$0")/_container.sh" || exit

python -m bench.engine --cells 1000 --runs 1 --stores ours,sqlite3
python -m bench.idle --tablets 1 --seconds 0.1 --settle 0 --set http.workers=0
python -m bench.kv --quick --systems penncloud,async,checkpoints --clients 1 --loads put --failovers 0 --tablets 3 --keys 100 --seconds 0.2
python -m bench.write_path --clients 1 --seconds 0.01
