"""Celery tasks whose queue is a Redis behind `jetway agent --forward`: see deploy/README.md."""

import os

from celery import Celery

REDIS_URL = os.environ.get("REDIS_URL", "redis://127.0.0.1:6379")
app = Celery("tasks", broker=REDIS_URL, backend=REDIS_URL)
# A rented machine can vanish, so a task stays in Redis until it has ended.
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True, worker_prefetch_multiplier=1,
                broker_transport_options={"visibility_timeout": 600})


def _count_words(text: str) -> int:
    return len(text.split())


count_words = app.task(_count_words, name="count_words")
