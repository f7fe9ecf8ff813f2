//! The statements of the archive database.
//!
//! In a statement about a series, `$1` is the partition, `$2` the class, and `{class}` stands for
//! the name of the class. The client library has no unsigned 64-bit type, so numbers are sent as
//! text, and are returned as one array of texts.

pub(super) const TABLES: &str = include_str!("tables.sql");

/// All statements of a read see one snapshot.
pub(super) const BEGIN_READ: &str = "
    BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
    SET LOCAL statement_timeout = '3s'";

/// Each statement of a write sees what was committed before its locks were granted. The keepalives
/// release the locks of a node that vanishes in the middle of a statement, where no timeout does.
pub(super) const BEGIN_WRITE: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL statement_timeout = '15s';
    SET LOCAL tcp_keepalives_idle = 10;
    SET LOCAL tcp_keepalives_interval = 2";

/// Each statement is written for one index. The planner must use it even if it has no statistics,
/// as after a restore: a bitmap scan or a sort would read a whole range to return one page.
pub(super) const SETTINGS: &str = "
    SET LOCAL idle_in_transaction_session_timeout = '8s';
    SET LOCAL enable_seqscan = off;
    SET LOCAL enable_bitmapscan = off;
    SET LOCAL enable_sort = off;
    SET LOCAL max_parallel_workers_per_gather = 0;
    SET LOCAL jit = off";

/// Returns whether the tables exist, and whether they are complete. `pg_restore` builds an index
/// after it has loaded the table, so valid indexes mean that no rows are still to come.
///
/// `to_regclass` would not do, because its cache can miss a table that was created while this
/// transaction waited for an advisory lock.
pub(super) const FIND_TABLES: &str = "
    SELECT count(*) FILTER (WHERE relname = 'hansom_archive') = 1,
        count(*) FILTER (WHERE (SELECT indisvalid FROM pg_index WHERE indexrelid = oid)) = 5
    FROM pg_class
    WHERE pg_table_is_visible(oid) AND relname IN ('hansom_archive', 'hansom_archive_cursors_pkey',
        'hansom_archive_segments_pkey', 'hansom_archive_segments_series',
        'hansom_archive_ride_key', 'hansom_archive_trail_key')";

/// Takes the schema version, the region, the cluster, and whether it accepts a loss.
pub(super) const FIRST_ADOPTION: &str = "
    INSERT INTO hansom_archive (schema_version, region, owner, adoption, accepts_loss)
    VALUES ($1::integer, $2::integer, $3::numeric, 1, $4)";

/// Gives the table `hansom_archive` its key for logical replication, which it lacks if release
/// 0.3.0 has created it. Unlike a primary key, this also suits a subscriber with the old schema.
///
/// The change waits for a dump, and all reads would wait behind it. So it gives up soon, and then
/// the update fails only if the table is published.
pub(super) const SET_REPLICA_IDENTITY: &str = "
    DO $$ BEGIN
        IF (SELECT relreplident FROM pg_class WHERE oid = 'hansom_archive'::regclass) = 'd' THEN
            SET LOCAL lock_timeout = '200ms';
            ALTER TABLE hansom_archive REPLICA IDENTITY FULL;
        END IF;
    EXCEPTION WHEN lock_not_available OR insufficient_privilege THEN
        NULL;
    END $$";

/// Takes the same parameters as [`FIRST_ADOPTION`].
pub(super) const NEXT_ADOPTION: &str = "
    UPDATE hansom_archive SET owner = $3::numeric, adoption = adoption + 1, accepts_loss = $4";

/// The marks are worthless after a crash or a failover, so their table has no log. That also keeps
/// them out of publications, and a mark does not wait for a synchronous standby. The first mark
/// creates the table, because a database of schema version 1 may lack it.
pub(super) const CREATE_MARKS: &str = "
    CREATE UNLOGGED TABLE IF NOT EXISTS hansom_archive_marks (
        node numeric(20) PRIMARY KEY,
        marked_at timestamptz NOT NULL
    )";

/// Returns a row if the table of the marks exists.
pub(super) const FIND_MARKS: &str =
    "SELECT FROM pg_class WHERE relname = 'hansom_archive_marks' AND pg_table_is_visible(oid)";

/// Takes a node and an age in milliseconds. Returns the other nodes whose marks are younger. A mark
/// in the future comes from a server with another clock, and does not count either.
pub(super) const MARK: &str = "
    WITH own AS (
        INSERT INTO hansom_archive_marks VALUES ($1::numeric, now())
        ON CONFLICT (node) DO UPDATE SET marked_at = excluded.marked_at
    )
    SELECT node::text FROM hansom_archive_marks
    WHERE abs(extract(epoch FROM now() - marked_at)) * 1000 < $2::numeric";

pub(super) const CURSOR: &str = "
    SELECT ARRAY[owner, adoption, last_number, last_digest, last_sealed_at_ms, expired]::text[]
    FROM hansom_archive_cursors WHERE partition = $1 AND class = $2";

pub(super) const TOUCH_CURSOR: &str =
    "UPDATE hansom_archive_cursors SET expired = expired WHERE partition = $1 AND class = $2";

/// Takes the owner and the last segment. No number above that segment counts as expired.
pub(super) const SET_CURSOR: &str = "
    INSERT INTO hansom_archive_cursors AS old
        (partition, class, owner, adoption, last_number, last_digest, last_sealed_at_ms)
    VALUES ($1, $2, $3::numeric, $4::numeric, $5::numeric, $6::numeric, $7::numeric)
    ON CONFLICT (partition, class) DO UPDATE SET
        owner = excluded.owner, adoption = excluded.adoption, last_number = excluded.last_number,
        last_digest = excluded.last_digest, last_sealed_at_ms = excluded.last_sealed_at_ms,
        expired = least(old.expired, excluded.last_number)";

/// Returns the newest current segment that was stored at a time or earlier.
pub(super) const HELD: &str = "
    SELECT ARRAY[number, digest, sealed_at_ms]::text[] FROM hansom_archive_segments
    WHERE partition = $1 AND class = $2 AND is_current AND stored_at_ms <= $3::numeric
    ORDER BY number DESC LIMIT 1";

/// Returns the id of the newest copy of a segment, current or not, or else 0.
pub(super) const FIND_SEGMENT: &str = "
    SELECT ARRAY[coalesce(max(id), 0)]::text[]
    FROM unnest(ARRAY[true, false]) AS wanted, LATERAL (
        SELECT id FROM hansom_archive_segments
        WHERE partition = $1 AND class = $2 AND is_current = wanted
            AND number = $3::numeric AND digest = $4::numeric AND sealed_at_ms = $5::numeric
        OFFSET 0
    ) AS copies";

/// Takes a segment, the time of its upload, its period, its keys and its values. Returns its id.
pub(super) const INSERT_SEGMENT: &str = "
    WITH new AS (
        INSERT INTO hansom_archive_segments (partition, class, number, digest, sealed_at_ms,
            stored_at_ms, period, records, previous_id)
        VALUES ($1, $2, $3::numeric, $4::numeric, $5::numeric, $6::numeric, $7::bigint,
            cardinality($8), (
                SELECT id FROM hansom_archive_segments
                WHERE partition = $1 AND class = $2 AND is_current AND number < $3::numeric
                ORDER BY number DESC LIMIT 1
            ))
        RETURNING id, period
    ), records AS (
        INSERT INTO hansom_archive_{class} (segment, period, partition, key, value)
        SELECT id, period, $1, key, value FROM new, unnest($8, $9) AS upload (key, value)
    )
    SELECT ARRAY[id]::text[] FROM new";

/// Makes the chain that ends at an id current, and sets all other segments aside. The walk stops at
/// the first current segment, because all before that one are current too.
pub(super) const SWITCH_CHAIN: &str = "
    WITH RECURSIVE chain AS (
        SELECT id, previous_id, is_current, number FROM hansom_archive_segments
        WHERE id = $3::bigint
        UNION ALL
        SELECT previous.* FROM chain, LATERAL (
            SELECT id, previous_id, is_current, number FROM hansom_archive_segments
            WHERE id = chain.previous_id LIMIT 1
        ) AS previous
        WHERE NOT chain.is_current
    ), set_aside AS (
        UPDATE hansom_archive_segments SET is_current = false
        WHERE partition = $1 AND class = $2 AND is_current
            AND number >= coalesce((SELECT number FROM chain WHERE is_current), 0)
            AND id IS DISTINCT FROM (SELECT id FROM chain WHERE is_current)
    )
    UPDATE hansom_archive_segments SET is_current = true
    WHERE id = ANY (ARRAY(SELECT id FROM chain WHERE NOT is_current))";

/// Links each current segment to the one before it, and so accepts the loss of deleted ones.
pub(super) const CLOSE_GAPS: &str = "
    UPDATE hansom_archive_segments AS segments SET previous_id = chain.previous_id
    FROM (
        SELECT id, lag(id) OVER (ORDER BY number) AS previous_id FROM hansom_archive_segments
        WHERE partition = $1 AND class = $2 AND is_current
    ) AS chain
    WHERE segments.id = chain.id AND segments.previous_id IS DISTINCT FROM chain.previous_id";

/// Takes the time before which segments were sealed. A segment that follows an expired one loses
/// its link, so that a broken link shows a deletion by someone else.
pub(super) const EXPIRE: &str = "
    WITH newest AS (
        SELECT number FROM hansom_archive_segments
        WHERE partition = $1 AND class = $2 AND is_current AND sealed_at_ms < $3::numeric
        ORDER BY number DESC LIMIT 1
    ), current_segments AS (
        DELETE FROM hansom_archive_segments
        WHERE partition = $1 AND class = $2 AND is_current
            AND number <= (SELECT number FROM newest)
        RETURNING id
    ), set_aside AS (
        DELETE FROM hansom_archive_segments
        WHERE partition = $1 AND class = $2 AND NOT is_current AND sealed_at_ms < $3::numeric
        RETURNING id
    ), followers AS (
        (
            SELECT id FROM hansom_archive_segments
            WHERE partition = $1 AND class = $2 AND is_current
                AND number > (SELECT number FROM newest)
            ORDER BY number LIMIT 1
        )
        UNION ALL
        SELECT id FROM hansom_archive_segments
        WHERE partition = $1 AND class = $2 AND NOT is_current AND sealed_at_ms >= $3::numeric
    ), unlinked AS (
        UPDATE hansom_archive_segments SET previous_id = NULL
        WHERE id = ANY (ARRAY(TABLE followers))
            AND previous_id = ANY (ARRAY(TABLE current_segments UNION ALL TABLE set_aside))
    )
    UPDATE hansom_archive_cursors SET expired = number FROM newest
    WHERE partition = $1 AND class = $2 AND expired < number";

/// Returns a row if a period has a table.
pub(super) const FIND_PERIOD: &str = "
    SELECT FROM pg_class
    WHERE relname = ('hansom_archive_{class}_' || $3)::name AND pg_table_is_visible(oid)";

/// Unlike `CREATE TABLE ... PARTITION OF`, this does not wait for a dump, and blocks no read.
pub(super) const CREATE_PERIOD: &str = "
    CREATE TABLE hansom_archive_{class}_{period} (LIKE hansom_archive_{class});
    ALTER TABLE hansom_archive_{class}
        ATTACH PARTITION hansom_archive_{class}_{period} FOR VALUES IN ({period})";

/// Returns a period that has a table and no segment.
pub(super) const UNUSED_PERIOD: &str = "
    SELECT ARRAY[suffix]::text[] FROM (
        SELECT substring(inhrelid::regclass::text FROM '_([0-9]+)$')::bigint AS suffix
        FROM pg_inherits WHERE inhparent = 'hansom_archive_{class}'::regclass
    ) AS tables
    WHERE suffix IS NOT NULL AND (
        SELECT true FROM hansom_archive_segments WHERE period = suffix AND class = $2 LIMIT 1
    ) IS NULL
    LIMIT 1";

/// The drop waits for a dump, and all reads of the class would wait behind it.
pub(super) const DROP_PERIOD: &str = "
    SET LOCAL lock_timeout = '200ms';
    DROP TABLE hansom_archive_{class}_{period}";

/// Takes a period, and returns the next one from there on that has a segment of the class.
pub(super) const NEXT_PERIOD: &str = "
    SELECT ARRAY[period]::text[] FROM hansom_archive_segments
    WHERE period >= $3::bigint AND class = $2 ORDER BY period LIMIT 1";

/// Counting a period takes longer than a read may.
pub(super) const ALLOW_COUNT: &str = "SET LOCAL statement_timeout = '8s'";

/// Takes a period. Replaces `{incomplete}`: the current segments that have fewer rows than they
/// were stored with. `{rows}` is the table of the period, whose index alone gives the counts.
pub(super) const INCOMPLETE: &str = "
    SELECT id, number, coalesce(found, 0) AS found FROM hansom_archive_segments
    LEFT JOIN (
        SELECT segment, count(*) AS found FROM {rows} WHERE partition = $1 GROUP BY segment
    ) AS counts ON segment = id
    WHERE partition = $1 AND class = $2 AND is_current AND period = $3::bigint
        AND records > coalesce(found, 0)";

/// Stands for the table of a period if somebody has dropped it.
pub(super) const NO_ROWS: &str = "(SELECT * FROM hansom_archive_{class} WHERE false) AS dropped";

/// Returns the lowest number of an incomplete segment, or else 0.
pub(super) const FIRST_INCOMPLETE: &str =
    "SELECT ARRAY[coalesce(min(number), 0)]::text[] FROM ({incomplete}) AS incomplete";

pub(super) const ACCEPT_INCOMPLETE: &str = "
    UPDATE hansom_archive_segments AS segments SET records = found
    FROM ({incomplete}) AS incomplete WHERE segments.id = incomplete.id";

/// Takes a watermark, and returns the ids of the first and the last segment that a read sees.
/// Returns no row if the watermark is missing. If the oldest segment follows another one although
/// none has expired, that one was deleted, and the read must meet its rows.
pub(super) const VISIBLE_IDS: &str = "
    SELECT ARRAY[
        CASE WHEN expired = 0 AND previous_id IS NOT NULL THEN 0 ELSE coalesce(oldest.id, 0) END,
        coalesce(newest.id, 0)
    ]::text[]
    FROM hansom_archive_cursors
    LEFT JOIN (
        SELECT id, previous_id FROM hansom_archive_segments
        WHERE partition = $1 AND class = $2 AND is_current
        ORDER BY number LIMIT 1
    ) AS oldest ON true
    LEFT JOIN (
        SELECT id, number, digest, sealed_at_ms FROM hansom_archive_segments
        WHERE partition = $1 AND class = $2 AND is_current AND number <= $3::numeric
        ORDER BY number DESC LIMIT 1
    ) AS newest ON true
    WHERE partition = $1 AND class = $2 AND (expired >= $3::numeric
        OR (number, digest, sealed_at_ms) = ($3::numeric, $4::numeric, $5::numeric))";

/// Replaces `{is_visible}`, the condition that a row is in a current segment, or was so until
/// someone deleted the segment. A segment that was set aside and has expired leaves its rows behind
/// too, but no gap before the next current one.
pub(super) const IS_VISIBLE: &str = "
    coalesce((SELECT is_current FROM hansom_archive_segments WHERE id = segment), (
        SELECT following.previous_id IS NOT NULL AND (
            SELECT id FROM hansom_archive_segments WHERE id = following.previous_id
        ) IS NULL
        FROM hansom_archive_segments AS following
        WHERE following.id > segment AND following.partition = $1 AND following.class = $2
            AND following.is_current
        ORDER BY following.id LIMIT 1
    ))";

/// Takes the visible ids, and the keys. The value is null if the row's segment was deleted.
pub(super) const GET: &str = "
    SELECT wanted, (SELECT value FROM hansom_archive_segments WHERE id = segment)
    FROM (SELECT DISTINCT unnest($5) AS wanted) AS keys, LATERAL (
        SELECT value, segment FROM hansom_archive_{class}
        WHERE partition = $1 AND key = wanted AND segment BETWEEN $3::bigint AND $4::bigint
            AND {is_visible}
        ORDER BY segment DESC LIMIT 1
    ) AS newest";

/// Like [`GET`], but takes the first key, the end and the limit. The ids let the index skip the
/// rows that have expired or are above the watermark, which can be those of many days.
pub(super) const SCAN_BACK: &str = "
    SELECT DISTINCT ON (key) key, (SELECT value FROM hansom_archive_segments WHERE id = segment)
    FROM hansom_archive_{class}
    WHERE partition = $1 AND key >= $5 AND ($6 IS NULL OR key < $6)
        AND segment BETWEEN $3::bigint AND $4::bigint AND {is_visible}
    ORDER BY key DESC, segment DESC LIMIT $7";
