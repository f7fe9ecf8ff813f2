-- What nodes create in the database of a sink, unless it has the table hansom_cursors.
-- Several nodes may connect at once, so one of them goes first.
SELECT pg_advisory_xact_lock(hashtext('hansom'));

-- The messages of `GET /v1/events`, each once. Those of a partition are sorted by log_index and n.
CREATE TABLE IF NOT EXISTS hansom_events (
    partition integer NOT NULL,
    log_index bigint NOT NULL,
    n integer NOT NULL,
    topic text NOT NULL,
    happened_at timestamptz NOT NULL,
    -- NULL for a topic that is about no booking, or no city.
    booking_id text,
    city_id integer,
    data jsonb NOT NULL,
    PRIMARY KEY (partition, log_index, n)
);
CREATE INDEX IF NOT EXISTS hansom_events_booking ON hansom_events (booking_id);
-- Rows are added almost in the order of their time, so this index stays small.
CREATE INDEX IF NOT EXISTS hansom_events_time ON hansom_events USING brin (happened_at);

-- How far the messages of each partition are stored.
CREATE TABLE IF NOT EXISTS hansom_cursors (
    partition integer PRIMARY KEY,
    event_id text,
    happened_at timestamptz
);

-- One row for each booking, also for one that was replaced. requests.sql counts those once.
CREATE OR REPLACE VIEW hansom_bookings AS
SELECT
    booking_id,
    city_id,
    max(data ->> 'rider_id') AS rider_id,
    max(data ->> 'vehicle_type') AS vehicle_type,
    max(data ->> 'payment_method') AS payment_method,
    max((data ->> 'estimated_fare_minor')::bigint) AS estimated_fare_minor,
    count(*) FILTER (WHERE topic = 'offers.created') AS offers,
    min(happened_at) FILTER (WHERE topic = 'booking.created') AS created_at,
    min(happened_at) FILTER (WHERE topic = 'trip.created') AS assigned_at,
    min(happened_at) FILTER (WHERE topic = 'trip.completed') AS completed_at,
    min(happened_at) FILTER (WHERE topic IN ('booking.cancelled', 'trip.cancelled')) AS cancelled_at,
    min(happened_at) FILTER (WHERE topic = 'booking.expired') AS expired_at,
    -- The variant of each experiment by its flag, as in variants ->> 'new-map'. NULL without any.
    max(data ->> 'variants')::jsonb AS variants
FROM hansom_events
WHERE booking_id IS NOT NULL
GROUP BY booking_id, city_id;

-- One row for each trip. The fare is in the smallest unit of the currency.
CREATE OR REPLACE VIEW hansom_trips AS
SELECT
    data ->> 'trip_id' AS trip_id,
    booking_id,
    city_id,
    data ->> 'rider_id' AS rider_id,
    data ->> 'driver_id' AS driver_id,
    min(happened_at) FILTER (WHERE topic = 'trip.created') AS created_at,
    min(happened_at) FILTER (WHERE topic = 'trip.arrived') AS arrived_at,
    min(happened_at) FILTER (WHERE topic = 'trip.started') AS started_at,
    min(happened_at) FILTER (WHERE topic = 'trip.completed') AS completed_at,
    min(happened_at) FILTER (WHERE topic = 'trip.cancelled') AS cancelled_at,
    max((data ->> 'distance_m')::bigint) AS distance_m,
    max((data ->> 'duration_sec')::bigint) AS duration_sec,
    max((data -> 'fare' ->> 'total_minor')::bigint) AS total_minor,
    max(data -> 'fare' ->> 'currency') AS currency,
    (SELECT (b.data -> 'variants') FROM hansom_events b
        WHERE b.booking_id = hansom_events.booking_id AND b.topic = 'booking.created' LIMIT 1) AS variants
FROM hansom_events
WHERE topic LIKE 'trip.%'
GROUP BY 1, 2, 3, 4, 5;
