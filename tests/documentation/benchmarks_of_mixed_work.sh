# The benchmarks with requests of all kinds, in their shortest form.
source "$(dirname "$0")/_container.sh" || exit

python -m bench.everyday --against none --only poll --requests 1 --rounds 1 --settle 0
python -m bench.fairness --items 20 --single
python -m bench.help_search bench/help_questions/tuning.tsv --misses
python -m bench.help_search bench/help_questions/held-out.tsv
