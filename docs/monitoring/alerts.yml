# Alert rules for Prometheus. They expect the nodes in a job with the name `hansom`. If one
# Prometheus watches several clusters, give the targets of each cluster a label `region`.
#
# The limits are starting points. A `page` wakes the operator on duty, a `ticket` can wait for the
# next morning.
#
# Each `runbook_url` leads to the runbooks where the Debian package installs them. If you serve the
# documents yourself, replace the beginning: sed -i
# 's|file:///usr/share/doc/hansom|https://wiki.example.com/hansom|' alerts.yml
#
# Test a change with: promtool test rules alerts_test.yml

groups:
  - name: hansom-riders
    rules:
      - alert: HansomDecisionSlow
        expr: >
          histogram_quantile(0.95, sum by (job, region, le) (rate(hansom_dispatch_decision_seconds_bucket[5m]))) > 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Free drivers get offers later than a second after the booking (p95)
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomdecisionslow
          action: >
            The dashboard shows which stage of the dispatch takes the time. Slow commits point to disks, slow
            searches and claims to CPU and links.

      - alert: HansomBookingsPileUp
        expr: >
          sum by (job, region) (hansom_actors{kind="dispatch"})
          > 2 * avg_over_time(sum by (job, region) (hansom_actors{kind="dispatch"})[1h:1m])
          and sum by (job, region) (hansom_actors{kind="dispatch"}) >= 20
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Twice as many bookings search for a driver as in the last hour
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansombookingspileup
          action: Compare /v1/supply with the usual number of drivers, and look for other alerts.

      - alert: HansomNoAssignments
        expr: >
          sum by (job, region) (increase(hansom_assignments_total[10m])) == 0
          and sum by (job, region) (increase(hansom_dispatch_stage_seconds_count{stage="create"}[10m])) > 5
        labels: { severity: page }
        annotations:
          summary: No booking has got a driver for 10 minutes
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomnoassignments
          action: >
            If `hansom documents` lists a recent change, go back with `hansom documents restore`. Then check /v1/supply,
            `hansom policy` and `hansom zones`.

      - alert: HansomOffersRefused
        expr: >
          sum by (job, region) (rate(hansom_holds_refused_total[5m]))
          > 0.05 * sum by (job, region) (rate(hansom_holds_total[5m]))
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Over 5 % of the offers find a driver who is not free
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomoffersrefused
          action: Nodes know drivers' states too late. Check links and CPU.

      - alert: HansomPushesDropped
        expr: sum by (job, region) (rate(hansom_pushes_dropped_total[5m])) > 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Offers and other messages miss the phones of drivers
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansompushesdropped
          action: Check the timeouts of the load balancer for WebSockets.

      - alert: HansomPaymentsOpen
        expr: max by (job, region) (hansom_payments_open_seconds) > 3600
        labels: { severity: page }
        annotations:
          summary: A payment has had no result for an hour, and its rider cannot book
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansompaymentsopen
          action: >
            Read the log. The payment service fails, or refuses the API key. Until it works,
            `hansom policy payment_grace_ms=86400000` lets riders book for a day after an unpaid ride.

      - alert: HansomPaymentServiceFails
        expr: max by (job, region) (hansom_provider_breaker_bool) == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The payment service has failed for 5 minutes
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansompaymentservicefails
          action: Read the log, and the status page of the service. Nodes try again every 5 seconds.

      - alert: HansomNoticesLost
        expr: >
          sum by (job, region) (rate(hansom_notices_total{outcome!="sent"}[5m]))
          > 0.05 * sum by (job, region) (rate(hansom_notices_total[5m]))
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Over 5 % of the pushes and SMS do not arrive
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomnoticeslost
          action: The log says why a service of the table `channels` fails. Rides are not affected.

      - alert: HansomSmsFailing
        # An undelivered SMS was first counted as sent. A small firm sends only a few in an hour.
        expr: >
          sum by (job, region) (increase(hansom_notices_total{channel="sms",outcome!="sent"}[1h]))
          > 0.5 * sum by (job, region) (increase(hansom_notices_total{channel="sms",outcome!="undelivered"}[1h]))
          and sum by (job, region) (increase(hansom_notices_total{channel="sms",outcome!="sent"}[1h])) > 4
        for: 1m
        labels: { severity: page }
        annotations:
          summary: Most SMS do not arrive
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsmsfailing
          action: The log has the error code of the SMS service. Tell the desk to phone callers until it is fixed.

  - name: hansom-emergencies
    rules:
      - alert: HansomSosDeliveryFails
        # A node repeats a message every five seconds.
        expr: sum by (job, region, action) (increase(hansom_sos_deliveries_total{outcome="failed"}[2m])) > 3
        labels: { severity: page }
        annotations:
          summary: A message about an emergency does not arrive ({{ $labels.action }})
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsosdeliveryfails
          action: >
            If `hansom sos list` shows no agent, phone one: support may not have been informed. `hansom sos show ID` has
            the calls that a person must make, and what failed. Then correct the table `emergencies` or the table `channels`.

      - alert: HansomSosFlood
        expr: max by (job, region) (hansom_sos_anonymous_incidents) >= 10
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} emergencies without a valid token are open'
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsosflood
          action: >
            A stranger may be raising them, or the login has failed. Take over those that look real, and close the others
            together in the console. They share one message to support.

      - alert: HansomSosNodesDiffer
        expr: max by (job, region) (hansom_sos_open_incidents) != min by (job, region) (hansom_sos_open_incidents)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: The nodes do not know the same emergencies
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsosnodesdiffer
          action: Check TCP 7101 between the nodes. Until it works, look at the console of each node.

      - alert: HansomSosSlow
        expr: >
          histogram_quantile(0.99, sum by (job, region, le) (rate(hansom_sos_answer_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Phones in an emergency wait over half a second for a response
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsosslow
          action: Check the disks of the nodes, and the links between them.

  - name: hansom-cluster
    rules:
      - alert: HansomNodeNotReady
        expr: hansom_ready_bool == 0 or up{job="hansom"} == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is not ready for clients, or does not respond"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomnodenotready
          action: Read /readyz and the log of the node. If it is ready, the token of Prometheus has expired.

      - alert: HansomClockWrong
        expr: abs(hansom_clock_offset_seconds) > 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: The clock of {{ $labels.instance }} differs from the other nodes by {{ $value | humanizeDuration }}
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomclockwrong
          action: Check NTP on the machine. If only two nodes run, check both.

      - alert: HansomTimeInDoubt
        expr: hansom_time_in_doubt_bool == 1
        for: 15s
        labels: { severity: page }
        annotations:
          summary: The time of {{ $labels.instance }} is in doubt, so it deletes nothing and opens no rides for later
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomtimeindoubt
          action: Check the clocks now. After five minutes, the node can accept the new time.

      - alert: HansomMemberMissing
        expr: hansom_members_live < on (job, region) group_left () count by (job, region) (up{job="hansom"})
        for: 60s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} sees {{ $value }} members, and Prometheus watches more nodes"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansommembermissing
          action: Compare `hansom ring` on each node, and check TCP 7101.

      - alert: HansomPartitionWithoutLeader
        expr: sum by (job, region) (hansom_partitions_led) < max by (job, region) (hansom_partitions)
        for: 15s
        labels: { severity: page }
        annotations:
          summary: A partition has no leader, so its riders and drivers are not served
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansompartitionwithoutleader
          action: >
            `hansom ring --partitions` shows the partition. Start its `voters`. If all partitions have a leader, a new
            node is missing among the targets of Prometheus.

      - alert: HansomUnderReplicated
        expr: sum by (job, region) (hansom_partitions_under_replicated) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} partitions have fewer in-sync voters than --replicas"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomunderreplicated
          action: The cluster survives fewer failures than it should. `hansom ring` names the nodes to start or repair.

      - alert: HansomForeignCluster
        expr: hansom_foreign_nodes > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} meets a node of another cluster"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomforeigncluster
          action: >
            The two clusters exchange nothing, but clients may reach both. `hansom ring` names the address. Take
            the wrong nodes out of the load balancer, and correct --seeds or empty their data directories.

      - alert: HansomHistoryDamaged
        expr: hansom_segments_damaged > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has damaged history, and gets no good copy"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomhistorydamaged
          action: Start the nodes that are down. If all run, no replica has a good copy; keep your backups, which do.

      - alert: HansomWritesLost
        expr: max by (job, region) (hansom_losses) > 0
        labels: { severity: ticket }
        annotations:
          summary: The cluster may have lost writes that it had confirmed
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomwriteslost
          action: Keep all data directories. Check the rides of that time, and then run `hansom node acknowledge-loss`.

      - alert: HansomReplicasDiffer
        expr: hansom_replicas_differing > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have another state than their leaders"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomreplicasdiffer
          action: This is a bug, or bad memory. `hansom ring` says which node to replace.

      - alert: HansomFilesSetAside
        expr: hansom_set_aside_folders > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has set damaged files aside"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomfilessetaside
          action: >
            The node has repaired itself, and its log says why. Check its disk, and run `hansom node remove` with its
            old id. The alert ends after two days with a healthy cluster.

      - alert: HansomBackupOld
        expr: time() - max by (job, region) (hansom_last_backup_timestamp_seconds) > 3 * 3600
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: The cluster has had no backup for three hours
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansombackupold
          action: Run `hansom backup create`, and look at the log of its timer. Its token may have expired.

      - alert: HansomHistoryOverdue
        expr: max by (job, region) (hansom_history_overdue_seconds) > 24 * 3600
        labels: { severity: ticket }
        annotations:
          summary: History is kept longer than the document `retention` says, and is being deleted twice as fast as usual
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomhistoryoverdue
          action: >
            Check the clocks and that document. If both are right, set its `confirmed_before` to today. If not,
            correct them soon.

      - alert: HansomTripOpen
        expr: max by (job, region) (hansom_trips_open_seconds) > 6 * 3600
        labels: { severity: ticket }
        annotations:
          summary: A trip has been under way for more than six hours
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomtripopen
          action: Find it in the console, and end or cancel it. After a day without a step, it is cancelled, and the office gets its bill.

      - alert: HansomTakeoverSlow
        expr: >
          histogram_quantile(0.95, sum by (job, region, le) (rate(hansom_takeover_seconds_bucket[1h]))) > 3
        labels: { severity: ticket }
        annotations:
          summary: After a failure, partitions have no leader for more than 3 seconds (p95)
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomtakeoverslow
          action: Check the links between the nodes, and their load.

      - alert: HansomPeersDisconnected
        expr: hansom_peers_connected < hansom_members_live - 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has links to other nodes that are down or too slow"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansompeersdisconnected
          action: Check TCP 7101 between the nodes.

      - alert: HansomLedgerFramesFail
        expr: >
          sum by (job, region, instance) (rate(hansom_ledger_frames_total{outcome!="OK"}[5m]))
          > 0.05 * sum by (job, region, instance) (rate(hansom_ledger_frames_total[5m]))
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Over 5 % of the replication frames of {{ $labels.instance }} fail
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomledgerframesfail
          action: Check the disks of the other nodes, and the links to them.

      - alert: HansomNodePauses
        expr: >
          sum by (job, region) (increase(hansom_leadership_return_seconds_count[1h]))
          > 0.9 * max by (job, region) (hansom_partitions)
          and time() - max by (job, region) (process_start_time_seconds) > 3600
        labels: { severity: ticket }
        annotations:
          summary: All partitions have changed their leader within an hour, and no node was restarted
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomnodepauses
          action: The log of a node that pauses says `process pause detected`. Look for its virtual machine's neighbours.

      - alert: HansomRestarts
        expr: changes(process_start_time_seconds{job="hansom"}[1h]) > 2
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has restarted several times within an hour"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomrestarts
          action: The last line of the log before each start says why.

      - alert: HansomActorFailures
        expr: increase(hansom_actor_failures_total[15m]) > 0 or increase(hansom_task_panics_total[15m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "An actor or task has panicked on {{ $labels.instance }}"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomactorfailures
          action: Search the log for "actor failed" or "task panicked", and report the panic as a bug.

      - alert: HansomSearchesPartial
        expr: sum by (job, region) (rate(hansom_searches_partial_total[5m])) > 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Searches miss the drivers of a node that responds too late
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsearchespartial
          action: Find the slow nodes with `hansom ring`, and relieve them.

      - alert: HansomPingsLost
        expr: >
          sum by (job, region) (rate(hansom_pings_total{fate=~"refused|lost"}[5m]))
          > 0.01 * sum by (job, region) (rate(hansom_pings_total[5m]))
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Over 1 % of the drivers' positions are lost or refused
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansompingslost
          action: A node is slow or unreachable. See `hansom ring`.

      - alert: HansomSinkBehind
        expr: max by (job, region, sink) (hansom_sink_lag_seconds) > 60
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: The sink {{ $labels.sink }} lacks events that are older than a minute
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsinkbehind
          action: The log of a node says why. The events stay for 72 hours.

      - alert: HansomSinkMissing
        expr: >
          count by (job, region, sink) (hansom_sink_lag_seconds)
          < on (job, region) group_left () count by (job, region) (hansom_ready_bool)
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Some nodes do not have the sink {{ $labels.sink }}, and do not send its events
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsinkmissing
          action: >
            Start all nodes with the same table `sinks`. The sink `mail` needs the same table `channels`.

      - alert: HansomEventsUndelivered
        expr: >
          sum by (job, region, sink) (increase(hansom_sink_messages_total{outcome=~"dead_letter|lost"}[10m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: The sink {{ $labels.sink }} does not get some events
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomeventsundelivered
          action: "`GET /v1/sinks/{{ $labels.sink }}` has the dead letters."

      - alert: HansomEventsPileUp
        expr: hansom_events_held_bytes > 134217728
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} keeps more than half of what it may for a sink that is down"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomeventspileup
          action: >
            Repair the sink before its oldest events are lost. `DELETE /v1/sinks/NAME` would lose all that it lacks, so
            use it only for a sink that nobody needs any more.

  - name: hansom-archive
    rules:
      - alert: HansomArchiveRecordsMissing
        expr: max by (job, region) (hansom_archive_problem{kind="records_missing"}) == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: The archive database lacks old rides that the nodes have evicted
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomarchiverecordsmissing
          action: Check its address, or restore a newer backup of it. Keep all backups that you have.

      - alert: HansomArchiveUploadsFail
        expr: max by (job, region) (hansom_archive_problem{kind="failed"}) == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: Nodes cannot upload to the archive database
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomarchiveuploadsfail
          action: Live rides go on. `hansom ring` has the reason.

      - alert: HansomArchiveNotOwned
        expr: max by (job, region) (hansom_archive_problem{kind="other_owner"}) == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: Another cluster owns the archive database, so this one uploads nothing
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomarchivenotowned
          action: Check its address. Unless this is a rehearsal, run `hansom archive adopt`.

      - alert: HansomArchiveNotShared
        expr: max by (job, region) (hansom_archive_problem{kind="not_shared"}) == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: Not all nodes write to the same archive database, so they evict nothing
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomarchivenotshared
          action: "`hansom ring` names the nodes. Give all the same address, and reload them."

      - alert: HansomArchiveNotConfigured
        expr: >
          count by (job, region) (hansom_archive_problem{kind="not_configured"} == 0)
          < count by (job, region) (hansom_ready_bool)
          or max by (job, region) (hansom_archive_problem{kind="not_configured"}) == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: Some nodes do not have the address of the archive database
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomarchivenotconfigured
          action: Start all nodes with the same table `archive`.

      # The first upload of a long history is old too, but it shrinks. The sum is that of the
      # cluster, because a backlog moves with the leadership of its partition.
      - alert: HansomArchiveBacklog
        expr: >
          max by (job, region) (hansom_archive_oldest_pending_seconds) > 900
          and sum by (job, region) (hansom_archive_pending_bytes)
          >= sum by (job, region) (hansom_archive_pending_bytes offset 15m)
        for: 45m
        labels: { severity: ticket }
        annotations:
          summary: The backlog for the archive database is old, and does not shrink
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomarchivebacklog
          action: If `hansom ring` names no problem, check the load of the database and the network to it.

      - alert: HansomArchiveReadsFail
        expr: >
          sum by (job, region) (rate(hansom_archive_read_failures_total[15m]))
          > 0.05 * sum by (job, region) (rate(hansom_archive_reads_total[15m]))
        for: 20m
        labels: { severity: ticket }
        annotations:
          summary: Requests for old rides fail, because the archive database cannot be read
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomarchivereadsfail
          action: Live rides go on. The log of a node has the reason.

  - name: hansom-regions
    rules:
      - alert: HansomRegionDown
        expr: max by (job, region, other) (hansom_region_down_cities) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: Another region is down, and this one could take its cities
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomregiondown
          action: Find out whether riders still reach that region. If not, run `hansom region take` here for each of its cities.

      - alert: HansomRegionUnreachable
        expr: max by (job, region, other) (hansom_region_unreachable_cities) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: Another region runs, but does not respond at its URLs for phones
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomregionunreachable
          action: Find out whether riders still reach that region. If not, run `hansom region take --fence` here for each of its cities.

      - alert: HansomDrillFailed
        expr: >
          sum by (job, region) (increase(hansom_drill_trips_total{result=~"refused|unreadable|unanswered"}[2h]))
          > 0.0001 * sum by (job, region) (increase(hansom_drill_trips_total{result!="silent"}[2h]))
        labels: { severity: ticket }
        annotations:
          summary: If this region failed, another one could not go on with all rides
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomdrillfailed
          action: Run `hansom region drill`. The label `result` of `hansom_drill_trips_total` says what to compare.

      - alert: HansomRegionBehind
        expr: max by (job, region, other, of) (hansom_region_lag_seconds) > 60
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: Two regions have different people or documents, so a failover would forget bans, erasures or prices
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomregionbehind
          action: The log has the reason in `cross-region replication failed`.

      - alert: HansomPhoneCopiesMissing
        expr: >
          sum by (job, region) (increase(hansom_drill_trips_total{result="missing"}[2h]))
          > 0.01 * sum by (job, region) (increase(hansom_drill_trips_total{result!="silent"}[2h]))
        labels: { severity: ticket }
        annotations:
          summary: Over 1 % of the drivers' phones have no current copy of their ride
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomphonecopiesmissing
          action: "`hansom_phone_copy_checked_total` shows which release of the app stores none."

      - alert: HansomPhonesSilent
        expr: >
          sum by (job, region) (increase(hansom_drill_trips_total{result="silent"}[2h]))
          > 0.5 * sum by (job, region) (increase(hansom_drill_trips_total[2h]))
          and sum by (job, region) (increase(hansom_drill_trips_total{result="silent"}[2h])) > 20
        labels: { severity: ticket }
        annotations:
          summary: Most drivers' phones do not back up their rides, so these would be lost with the region
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomphonessilent
          action: Check whether the last release of the app still sends its exchanges.

  - name: hansom-load
    rules:
      - alert: HansomLag
        expr: hansom_lag_seconds > 0.04
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: Work waits {{ $value | humanizeDuration }} for a core of {{ $labels.instance }}
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomlag
          action: Add a node.

      - alert: HansomSearchesDeferred
        # A node delays repeated searches above 0.02 s of lag, so HansomLag may never fire.
        expr: rate(hansom_searches_deferred_total[2m]) > 1
        for: 3m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} delays the searches of waiting riders, so they get free cars late"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsearchesdeferred
          action: Add a node, or find out why so many bookings wait.

      - alert: HansomReadsShed
        expr: rate(hansom_reads_shed_total[2m]) > 1
        for: 3m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is overloaded and refuses reads, so that rides go first"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomreadsshed
          action: Find the app that polls, or add a node.

      - alert: HansomOverloaded
        # A node refuses bookings above 0.05 s of lag, which keeps its lag low. So the refusals
        # count.
        expr: rate(hansom_overloaded_total[2m]) > 0.1
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is overloaded and refuses new bookings"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomoverloaded
          action: Add a node, or find the clients that send too much.

      - alert: HansomUnavailable
        expr: >
          sum by (job, region) (rate(hansom_http_requests_total{status="503",path!="/readyz"}[2m]))
          > 0.01 * sum by (job, region) (rate(hansom_http_requests_total[2m]))
        for: 2m
        labels: { severity: page }
        annotations:
          summary: Over 1 % of the requests get status 503
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomunavailable
          action: See the alerts of the cluster. `hansom_routing_refusals_total` has the codes.

      - alert: HansomTooManyRequests
        expr: >
          sum by (job, region) (rate(hansom_http_requests_total{status="429"}[2m]))
          > 0.01 * sum by (job, region) (rate(hansom_http_requests_total[2m]))
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: Over 1 % of the requests get status 429
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomtoomanyrequests
          action: Add a node, or find the client that sends too much.

      - alert: HansomRequestsSlow
        # A consumer of /v1/events waits up to 8 s for news.
        expr: >
          histogram_quantile(0.99, sum by (job, region, le) (
            rate(hansom_http_request_duration_seconds_bucket{path!="/v1/events"}[5m])
          )) > 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 1 % of the requests take over a second
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomrequestsslow
          action: Compare the paths on the dashboard. Check disks, CPU and network.

      - alert: HansomSocketsNearlyFull
        # 80 % of the default of --connections-max. Drivers have a WebSocket, and riders a stream.
        expr: hansom_sockets_open + ignoring (kind) hansom_streams_open{kind="rider"} > 0.8 * 16384
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} connections of phones, near its limit"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsocketsnearlyfull
          action: Add a node.

  - name: hansom-machine
    rules:
      - alert: HansomDiskHangs
        expr: hansom_journal_latency_seconds >= 5
        for: 30s
        labels: { severity: page }
        annotations:
          summary: The disk of {{ $labels.instance }} is stalled
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomdiskhangs
          action: Stop no other node. Check the disk, and replace it if it does not recover.

      - alert: HansomDiskSlow
        expr: hansom_journal_latency_seconds{store!="incidents"} > 0.18 < 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Writes to the disk of {{ $labels.instance }} take longer than Raft waits
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomdiskslow
          action: Check the disk, or raise election_timeout_ms.

      - alert: HansomDiskFills
        expr: hansom_disk_free_bytes < 0.2 * hansom_disk_size_bytes
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: Less than 20 % of the disk of {{ $labels.instance }} is free
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomdiskfills
          action: Enlarge the disk, or keep less history with the document `retention`.

      - alert: HansomHistoryLong
        expr: hansom_history_bytes{kind="ride"} >= 4e9
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: The history on {{ $labels.instance }} is near the size that one node supports
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomhistorylong
          action: Move old rides to an archive database or lower its `local_days`, keep less history, or add nodes.

      - alert: HansomDiskNearlyFull
        expr: hansom_disk_free_bytes < 0.05 * hansom_disk_size_bytes
        for: 1m
        labels: { severity: page }
        annotations:
          summary: Less than 5 % of the disk of {{ $labels.instance }} is free, and the node stops when it is full
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomdisknearlyfull
          action: >
            Enlarge the disks of all nodes, because they fill alike. Delete nothing in the data directory.

      - alert: HansomMemoryNearlyFull
        # 80 % of 12 GiB. Put your own limit here: `systemctl show hansom -p MemoryMax` prints it.
        expr: process_resident_memory_bytes{job="hansom"} > 0.8 * 12 * 1024 ^ 3
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanize1024 }}B of memory"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansommemorynearlyfull
          action: Add a node, or raise MemoryMax on a larger machine.

      - alert: HansomTokenKeysOld
        expr: hansom_token_keys_age_seconds > 3600
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} could not read the token keys for an hour"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomtokenkeysold
          action: The URL in `--auth-keys` fails, and the log says why. New keys are refused until it works.

      - alert: HansomCertificateExpires
        expr: (hansom_certificate_expiry_seconds > 0) - time() < 14 * 86400
        labels: { severity: ticket }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires within two weeks
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomcertificateexpires
          action: Replace the files of the certificate and its key. The node takes them within 10 s.

      - alert: HansomSettingsDiffer
        expr: max by (job, region, setting) (hansom_settings_differ) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "The nodes differ in {{ $labels.setting }}"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomsettingsdiffer
          action: "`hansom ring` names the nodes. Give all the same, because one may still accept an old key."

      - alert: HansomReloadFailed
        expr: hansom_reload_failed == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} cannot use a changed file, and would not start again"
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomreloadfailed
          action: >-
            The log names the file and its error. Correct it, and reload. Until then the previous values
            apply, so a key that you have removed is still valid.

      - alert: HansomLogLinesDropped
        expr: increase(process_log_lines_dropped_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: The log of {{ $labels.instance }} has gaps
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomloglinesdropped
          action: Check the program that reads its stderr, such as journald. Rides are not affected.

      - alert: HansomSpansLost
        expr: rate(hansom_spans_lost_total[5m]) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: Traces of {{ $labels.instance }} have gaps
          runbook_url: file:///usr/share/doc/hansom/docs/guides/operators/runbooks.md#hansomspanslost
          action: Check the collector in `--otlp`. Rides are not affected.
