"""The Python side of the scenarios. internal/test/scenario is the Go side.

Usage: driver.py plain|async OPTIONS. The options are JSON, with the fields of Config. With "group" and "concurrency", the program is a
worker. The payload of a job has a verb for each attempt, of which the last one repeats. The worker prints each attempt as a line of JSON.
Otherwise it is a producer, which reads batches as lines of JSON, and prints their results. Both print a final error too.
"""

import asyncio
import contextlib
import json
import os
import sys
import time

import mqadmin

EXTENSIONS, EXTENSION_SECONDS = 25, 0.1
FAILURES = {
    "fail": lambda: ValueError("it has failed"),
    "mute": ValueError,
    "panic": lambda: SystemExit("it has failed"),
    "reject": lambda: mqadmin.Reject("it is invalid"),
    "postpone": lambda: mqadmin.RetryAfter(3600),
    "stop": lambda: mqadmin.Stop("the worker is broken"),
}


def report(value: object) -> None:
    sys.stdout.write(json.dumps(value) + "\n")
    sys.stdout.flush()


def describe_error(error: Exception) -> dict[str, object]:
    code = error.code.value[0] if isinstance(error, mqadmin.Error) else 2
    return {"code": code, "error": str(error), "unconfirmed": isinstance(error, mqadmin.UnconfirmedError)}


def begin(job: mqadmin.Job) -> str:
    verbs = job.payload.decode().split()
    verb = verbs[min(job.attempt, len(verbs)) - 1]
    fields = {name: getattr(job, name) for name in ("id", "attempt", "topic", "properties", "content_type", "response_topic")}
    report(fields | {"verb": verb, "size": len(job.payload), "correlation_data": job.correlation_data.decode()})
    if verb in FAILURES:
        raise FAILURES[verb]()
    return verb


def handle(job: mqadmin.Job) -> None:
    match begin(job):
        case "hang":
            job.cancelled.wait()
            job.extend()  # raises the cause
        case "late":
            job.cancelled.wait()
        case "extend":
            for _ in range(EXTENSIONS):
                time.sleep(EXTENSION_SECONDS)
                job.extend()
        case "wait":
            os.read(0, 1)


async def handle_async(job: mqadmin.Job) -> None:
    match begin(job):
        case "hang":
            await asyncio.Event().wait()
        case "late":
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
        case "extend":
            for _ in range(EXTENSIONS):
                await asyncio.sleep(EXTENSION_SECONDS)
                job.extend()
        case "wait":
            await asyncio.to_thread(os.read, 0, 1)


def produce(config: mqadmin.Config, is_async: bool) -> None:
    producer = mqadmin.AsyncProducer(config) if is_async else mqadmin.Producer(config)
    finish = asyncio.run if is_async else lambda result: result
    for batch in map(json.loads, sys.stdin):
        jobs = [mqadmin.NewJob(**job | {"correlation_data": job.get("correlation_data", "").encode()}) for job in batch["jobs"]]
        try:
            results = finish(producer.publish_batch(jobs, timeout=batch["timeout"]))
        except mqadmin.BatchError as error:
            results = error.results
        report([{"id": result} if isinstance(result, str) else describe_error(result) for result in results])
    finish(producer.close())


def main() -> None:
    is_async, options = sys.argv[1] == "async", json.loads(sys.argv[2])
    group, concurrency = options.pop("group", ""), options.pop("concurrency", 1)
    config = mqadmin.Config(**options)
    try:
        if group:
            mqadmin.Worker(handle_async if is_async else handle, group, config, concurrency=concurrency).run()
        else:
            produce(config, is_async)
    except (mqadmin.Error, mqadmin.Stop) as error:
        report(describe_error(error))
        sys.exit(1)


main()
