-- One row for each request of a rider. A booking that was replaced, because its driver cancelled or
-- staff edited it, counts once, with the place, time and outcome of its last replacement.
-- A condition on created_at uses the index of times, and each replacement that of bookings.
SELECT pg_advisory_xact_lock(hashtext('hansom'));
CREATE OR REPLACE VIEW hansom_requests AS
SELECT
    first.booking_id AS request_id,
    last.booking_id,
    first.city_id,
    first.data ->> 'rider_id' AS rider_id,
    first.happened_at AS created_at,
    last.booked ->> 'pickup_at_ms' IS NOT NULL AS is_for_later,
    wanted.at AS wanted_at,
    (last.booked -> 'pickup' ->> 'lat')::float8 AS pickup_lat,
    (last.booked -> 'pickup' ->> 'lng')::float8 AS pickup_lng,
    last.booked ->> 'vehicle_type' AS vehicle_type,
    chain.replacements,
    -- From the wanted time until the car arrived. NULL if none did, and 0 if it was early.
    last.arrived_at - least(wanted.at, last.arrived_at) AS wait,
    -- COMPLETED, CANCELLED, EXPIRED, or OPEN while it has not ended.
    coalesce(last.outcome, 'OPEN') AS outcome,
    last.cancelled_by,
    first.data -> 'variants' AS variants
FROM hansom_events AS first
CROSS JOIN LATERAL (
    WITH RECURSIVE link (booking_id, replacements) AS (
        SELECT first.booking_id, 0
        UNION
        SELECT step.data ->> 'replaced_by', link.replacements + 1
        FROM link JOIN hansom_events AS step USING (booking_id)
        WHERE step.topic IN ('booking.replaced', 'booking.cancelled')
            AND step.data ->> 'replaced_by' IS NOT NULL
    )
    SELECT * FROM link ORDER BY replacements DESC LIMIT 1
) AS chain
CROSS JOIN LATERAL (
    SELECT
        chain.booking_id,
        (array_agg(data) FILTER (WHERE topic = 'booking.created'))[1] AS booked,
        min(happened_at) FILTER (WHERE topic IN ('trip.arrived', 'trip.started')) AS arrived_at,
        CASE
            WHEN bool_or(topic = 'trip.completed') THEN 'COMPLETED'
            WHEN bool_or(topic = 'booking.expired') THEN 'EXPIRED'
            WHEN bool_or(topic = 'booking.cancelled') THEN 'CANCELLED'
        END AS outcome,
        max(data ->> 'cancelled_by') AS cancelled_by
    FROM hansom_events
    WHERE booking_id = chain.booking_id
) AS last
CROSS JOIN LATERAL (
    SELECT coalesce(to_timestamp((last.booked ->> 'pickup_at_ms')::bigint / 1000.0), first.happened_at) AS at
) AS wanted
WHERE first.topic = 'booking.created' AND first.data ->> 'replaces' IS NULL;
