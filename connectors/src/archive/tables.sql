-- What the first adoption creates in the archive database. Unsigned 64-bit numbers are numeric(20),
-- because bigint is signed. Times are in milliseconds since 1970.

-- One row. `owner` is the id of the cluster that may write, and `adoption` counts the owners.
CREATE TABLE hansom_archive (
    schema_version integer NOT NULL,
    region integer NOT NULL,
    owner numeric(20) NOT NULL,
    adoption numeric(20) NOT NULL,
    accepts_loss boolean NOT NULL
);
-- Logical replication needs a key for each table that is updated. Here it is the whole row.
ALTER TABLE hansom_archive REPLICA IDENTITY FULL;

-- One row for each series: its last uploaded segment, or zeros, and the number up to which its
-- segments have expired.
CREATE TABLE hansom_archive_cursors (
    partition integer NOT NULL,
    class text NOT NULL,
    owner numeric(20) NOT NULL,
    adoption numeric(20) NOT NULL,
    last_number numeric(20) NOT NULL,
    last_digest numeric(20) NOT NULL,
    last_sealed_at_ms numeric(20) NOT NULL,
    expired numeric(20) NOT NULL DEFAULT 0,
    PRIMARY KEY (partition, class)
);

-- Among the current segments of a series, ids and numbers have the same order.
CREATE TABLE hansom_archive_segments (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    previous_id bigint CHECK (previous_id < id),
    partition integer NOT NULL,
    class text NOT NULL,
    is_current boolean NOT NULL DEFAULT true,
    number numeric(20) NOT NULL,
    digest numeric(20) NOT NULL,
    sealed_at_ms numeric(20) NOT NULL,
    stored_at_ms numeric(20) NOT NULL,
    period bigint NOT NULL,
    -- Leaders compare it with the rows that are there, and so notice a deleted one.
    records integer NOT NULL
);
-- Times need not rise with the numbers, so the search for the newest segment before a time goes
-- back through the series. With the times in the index, it reads no other segment from the table.
CREATE INDEX hansom_archive_segments_series ON hansom_archive_segments
    (partition, class, is_current, number, sealed_at_ms, stored_at_ms);
CREATE INDEX hansom_archive_segments_period ON hansom_archive_segments (period, class);

-- The records, with a table for each period, such as hansom_archive_ride_690. A row counts only
-- while its segment exists and is current.
CREATE TABLE hansom_archive_ride (
    segment bigint NOT NULL,
    period bigint NOT NULL,
    partition integer NOT NULL,
    key bytea NOT NULL,
    value bytea NOT NULL
) PARTITION BY LIST (period);
CREATE INDEX hansom_archive_ride_key ON hansom_archive_ride (partition, key, segment);

CREATE TABLE hansom_archive_trail (LIKE hansom_archive_ride) PARTITION BY LIST (period);
CREATE INDEX hansom_archive_trail_key ON hansom_archive_trail (partition, key, segment);
