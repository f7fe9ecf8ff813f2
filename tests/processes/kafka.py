"""A Kafka cluster and its consumer, for the test of the sink.

The cluster is librdkafka's mock, in memory. If HANSOM_TEST_KAFKA has the addresses of real brokers without TLS, such as
`localhost:9092`, it is those. Missing topics are then created, and the records that topics already have are skipped.

Prints the brokers' addresses, and then each record as a line of JSON. Ends with its standard input, or
after two minutes. The arguments are the mock's round trip in milliseconds, and the topics.
"""

import json
import os
import sys
import threading
import time

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

round_trip_ms, *topics = sys.argv[1:]
if real := os.environ.get("HANSOM_TEST_KAFKA"):
    brokers = real
    client = AdminClient({"bootstrap.servers": brokers})
    for topic in set(topics) - set(client.list_topics().topics):
        client.create_topics([NewTopic(topic, num_partitions=2, replication_factor=1)])[topic].result()
else:
    client = Producer({"test.mock.num.brokers": 3, "test.mock.broker.rtt": round_trip_ms, "bootstrap.servers": "ignored"})
    brokers = ",".join(f"{broker.host}:{broker.port}" for broker in client.list_topics().brokers.values())

consumer = Consumer({"bootstrap.servers": brokers, "group.id": "test", "auto.offset.reset": "earliest"})
partitions = []
for topic in topics:
    # The mock makes a topic when a client requests it.
    for number in client.list_topics(topic).topics[topic].partitions:
        end = consumer.get_watermark_offsets(TopicPartition(topic, number))[1] if real else 0
        partitions.append(TopicPartition(topic, number, end))
print(brokers, flush=True)

consumer.assign(partitions)
ended = threading.Event()
threading.Thread(target=lambda: (sys.stdin.read(), ended.set()), daemon=True).start()
until = time.monotonic() + 120
while not ended.is_set() and time.monotonic() < until:
    record = consumer.poll(0.1)
    if record is None or record.error():
        continue
    line = {
        "topic": record.topic(),
        "partition": record.partition(),
        "partitions": sum(one.topic == record.topic() for one in partitions),
        "key": record.key().decode(),
        "value": json.loads(record.value()),
    }
    print(json.dumps(line), flush=True)
