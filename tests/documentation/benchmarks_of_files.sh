# The benchmarks of files and documents, in their shortest form.
source "$(dirname "$0")/_container.sh" || exit

python -m bench.documents --single --people 2 --seconds 1 --warm-up 0 --edits 1 --openings 1 --no-peer
python -m bench.spreadsheets --rows 2 --openings 1 --changes 1
python -m bench.cells --rows 2 --seconds 0
python -m bench.word_editor --pages 1 --openings 1 --keys 1
python -m bench.files --megabytes 1 --settle 0 --set http.workers=0
python -m bench.team_folder --members 2 --files 1 --rounds 1 --settle 0
python -m bench.volume --gigabytes 0.001 --wait 0 --only files --only slow-disk --only import --set http.workers=0
python -m bench.webdav --megabytes 1 --files 2
