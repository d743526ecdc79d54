# The benchmarks of mail and chat, in their shortest form.
source "$(dirname "$0")/_container.sh" || exit

python -m bench.chat --people 2 --channels 1 --rate 2 --seconds 1 --history 10 --no-peer --one-copy --set http.workers=0
python -m bench.mail --messages 16 --pages 80 --pause 0
python -m bench.mailing_list --subscribers 2
python -m bench.mail_log --rounds 1
python -m bench.mail_search --messages 20
python -m bench.mail_sync --messages 300
