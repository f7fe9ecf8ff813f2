"""Riders save a card, ride and pay, at a node whose payment provider is localstripe.
With STRIPE_SECRET_KEY, it is the test mode of Stripe itself.

Arguments: the path of `hansom`, and that of `localstripe`. Exit status 1 if something is wrong.
"""

import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid

PICKUP = {"lat": 40.75, "lng": -73.98}
DESTINATION = {"lat": 40.78, "lng": -73.96}
# Cards of localstripe: one pays, and one can be saved but not charged.
GOOD_CARD = "4242424242424242"
BAD_CARD = "4000000000000341"
PUBLISHABLE_KEY = "pk_test_localstripe"
WITHIN_SECONDS = 20
STRIPE_KEY = os.environ.get("STRIPE_SECRET_KEY")
# Stripe takes no card numbers from a server, and has test methods for the same cards.
STRIPE_METHODS = {GOOD_CARD: "pm_card_visa", BAD_CARD: "pm_card_chargeCustomerFail"}


def free_port():
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        return taken.getsockname()[1]


def send(method, url, body=None, **headers):
    """Returns status and JSON. A `dict` is sent as JSON, and a `str` as a form."""
    kind = "application/x-www-form-urlencoded" if isinstance(body, str) else "application/json"
    data = body if body is None or isinstance(body, str) else json.dumps(body)
    headers = {"Content-Type": kind, "Idempotency-Key": str(uuid.uuid4())} | headers
    request = urllib.request.Request(url, data and data.encode(), headers, method=method)
    try:
        with urllib.request.urlopen(request, timeout=15) as response:
            return response.status, json.loads(response.read() or "null")
    except urllib.error.HTTPError as refused:
        return refused.code, json.loads(refused.read() or "null")


def eventually(what, look):
    deadline = time.monotonic() + WITHIN_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if found := look():
                return found
        time.sleep(0.1)
    raise AssertionError(f"not within {WITHIN_SECONDS} s: {what}")


class Cluster:
    """One node, which collects money from localstripe."""

    def __init__(self, node, provider):
        self.node, self.provider = node, provider

    def call(self, method, path, body=None, rider=None, driver=None):
        headers = {"X-User-Id": rider} if rider else {"X-Driver-Id": driver} if driver else {}
        return send(method, self.node + path, body, **headers)

    def must(self, *request, **party):
        status, response = self.call(*request, **party)
        assert 200 <= status < 300, (request, status, response)
        return response

    def rider(self, name, card):
        """Registers a rider, whose app saves a card."""
        rider = self.must("POST", "/v1/riders", {"name": name})["rider_id"]
        setup = self.must("POST", f"/v1/riders/{rider}/card", {}, rider=rider)
        form = {
            "key": PUBLISHABLE_KEY,
            "client_secret": setup["client_secret"],
            "payment_method_data[type]": "card",
            "payment_method_data[card][number]": card,
            "payment_method_data[card][exp_month]": "12",
            "payment_method_data[card][exp_year]": "2040",
            "payment_method_data[card][cvc]": "123",
        }
        saving = f"{self.provider}/v1/setup_intents/{setup['setup']}/confirm"
        headers = {}
        if STRIPE_KEY:
            form = {"payment_method": STRIPE_METHODS[card]}
            headers = {"Authorization": f"Bearer {STRIPE_KEY}"}
        status, saved = send("POST", saving, urllib.parse.urlencode(form), **headers)
        assert (status, saved.get("status")) == (200, "succeeded"), saved
        self.must("PUT", f"/v1/riders/{rider}/card", {"setup": setup["setup"]}, rider=rider)
        return rider

    def driver(self):
        car = {"type": "SEDAN", "plate": "P 1"}
        new = {"name": "driver", "kyc_verified": True, "vehicle": car}
        driver = self.must("POST", "/v1/drivers", new)["driver_id"]
        self.must("POST", f"/v1/drivers/{driver}/online", {}, driver=driver)
        return driver

    def book(self, rider):
        booking_request = {"pickup": PICKUP, "destination": DESTINATION}
        return self.call("POST", "/v1/bookings", booking_request, rider=rider)

    def ride(self, rider, driver):
        """Returns the payment of a completed ride, once it has a result."""
        status, booking = self.book(rider)
        assert status == 201, booking

        def offer():
            here = PICKUP | {"ts": time.time_ns() // 1_000_000}
            self.must("POST", f"/v1/drivers/{driver}/location", here, driver=driver)
            offers = self.must("GET", f"/v1/drivers/{driver}/offers", driver=driver)["offers"]
            return offers and offers[0]["offer_id"]

        accepted = {"offer_id": eventually("the driver gets an offer", offer)}
        trip = self.must("POST", "/v1/trips/accept", accepted, driver=driver)["trip_id"]
        for step in ("arrive", "start", "end"):
            ended = self.must("POST", f"/v1/trips/{trip}/{step}", {}, driver=driver)
        payment = trip.replace("trp_", "pay_")

        def result():
            now = self.must("GET", f"/v1/payments/{payment}")
            return now["status"] != "PROCESSING" and now

        paid = eventually("the payment has a result", result)
        assert paid["total_minor"] == ended["fare"]["total_minor"], (paid, ended)
        return paid


def check(cluster):
    driver = cluster.driver()

    ada = cluster.rider("ada", GOOD_CARD)
    paid = cluster.ride(ada, driver)
    assert (paid["status"], paid["card"]["last4"]) == ("PAID", "4242"), paid
    path = f"/v1/payments/{paid['payment_id']}"
    refund = cluster.must("POST", f"{path}/refunds", {"amount_minor": 100})
    assert (refund["status"], refund["refund"]) == ("REFUNDED", 1), refund
    assert cluster.must("GET", path)["refunded_minor"] == 100
    status, refused = cluster.call("POST", f"{path}/refunds", {"amount_minor": paid["total_minor"]})
    assert status >= 400 and refused["code"] == "REFUND_TOO_LARGE", refused

    bob = cluster.rider("bob", BAD_CARD)
    failed = cluster.ride(bob, driver)
    assert (failed["status"], failed["reason"]) == ("FAILED", "CARD_DECLINED"), failed
    status, refused = cluster.book(bob)
    assert (status, refused["code"]) == (402, "PAYMENT_DUE"), refused
    path = f"/v1/payments/{failed['payment_id']}"
    assert cluster.must("POST", f"{path}/write-off", {})["status"] == "WRITTEN_OFF"
    status, booked = cluster.book(bob)
    assert status == 201, booked

    sums = {}
    for partition in cluster.must("GET", "/v1/books")["partitions"]:
        for entry in partition["sums"]:
            sums[entry["account"]] = sums.get(entry["account"], 0) + entry["sum_minor"]
    assert sum(sums.values()) == 0, sums
    assert sums["provider"] == paid["total_minor"] - 100, sums
    assert sums["losses"] == cluster.must("GET", f"/v1/trips/{failed['trip_id']}/receipt")["driver_minor"], sums
    assert -sums["tax"] == cluster.must("GET", f"/v1/payments/{paid['payment_id']}")["tax_minor"], sums
    print(f"{cluster.provider}: {paid['total_minor']} {paid['currency']} paid, 100 refunded, one card declined")


def main(hansom, localstripe):
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory())

        def start(name, *command):
            log = stack.enter_context(open(f"{home}/{name}.log", "w+"))
            mine = {key: value for key, value in os.environ.items() if not key.startswith("HANSOM_")}
            process = subprocess.Popen(command, stdout=log, stderr=log, env=mine)
            stack.callback(process.wait)
            stack.callback(process.kill)
            return log

        port = free_port()
        provider = f"http://127.0.0.1:{port}"
        settings = {
            "name": "stripe",
            "url": provider,
            "api_key": "sk_test_localstripe",
            "publishable_key": PUBLISHABLE_KEY,
            "webhook_secrets": ["whsec_localstripe"],
            # localstripe does not know this parameter.
            "off_session": False,
        }
        if STRIPE_KEY:
            assert STRIPE_KEY.startswith(("sk_test_", "rk_test_")), "STRIPE_SECRET_KEY is no test key"
            provider = "https://api.stripe.com"
            settings |= {"url": provider, "api_key": STRIPE_KEY, "off_session": True}
        else:
            start("localstripe", localstripe, "--port", str(port), "--from-scratch")
        with open(f"{home}/payments.json", "w") as file:
            json.dump([settings], file)
        http = f"127.0.0.1:{free_port()}"
        node = ["--single", "--http", http, "--peer", f"127.0.0.1:{free_port()}"]
        files = ["--data-dir", f"{home}/node", "--set", f"payments.json_file={home}/payments.json"]
        log = start("node", hansom, "node", *node, *files)
        cluster = Cluster(f"http://{http}", provider)
        try:
            eventually("the provider responds", lambda: send("GET", f"{provider}/v1/customers"))
            eventually("the node is ready", lambda: send("GET", f"http://{http}/v1/cluster")[1].get("ready"))
            policy = cluster.must("GET", "/v1/policy")
            # No car moves here. With a top speed, each bill would wait.
            change = {"version": policy["version"], "set": {"payment_methods": ["CARD"], "top_speed_kmh": 0}}
            cluster.must("PATCH", "/v1/policy", change)

            def accepts_cards():
                return cluster.must("GET", "/v1/policy")["policy"]["payment_methods"] == ["CARD"]

            eventually("the policy is in force", accepts_cards)
            check(cluster)
        except BaseException:
            log.seek(0)
            sys.stderr.write(log.read())
            raise


if __name__ == "__main__":
    main(*sys.argv[1:])
