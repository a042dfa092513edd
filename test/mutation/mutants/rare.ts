/** Mutants in situations that random simulation rarely reaches. Each has a test that sets up its situation directly. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const RARE_MUTANTS: readonly Mutant[] = [
  {
    name: 'snapshot-flag-kept',
    bug: 'the mark of a freshly installed snapshot stays while term and configuration do',
    edits: [
      {
        file: 'src/replication/replica/apply/applier.ts',
        text: ' && !position.restored) return',
        replacement: ') return',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/lost-log-tail.test.ts',
      name: 'a server does not start if its log lacks entries that it applied after a snapshot',
    },
  },
  {
    name: 'snapshot-flag-inherited',
    bug: 'applying entries carries the mark of a freshly installed snapshot over',
    edits: [
      {
        file: 'src/replication/replica/apply/applier.ts',
        text: 'term: last.term, restored: false }',
        replacement: 'term: last.term, restored: position.restored }',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/lost-log-tail.test.ts',
      name: 'a server does not start if its log lacks entries that it applied after a snapshot',
    },
  },
  {
    name: 'snapshot-flag-unread',
    bug: 'after a restart the applier does not know that the mark of a snapshot is still stored',
    edits: [
      {
        file: 'src/replication/replica/apply/applier.ts',
        text: 'const position = readPosition(engine, space) ?? { term, config, restored: false }',
        replacement: 'const position = { ...(readPosition(engine, space) ?? { term, config }), restored: false }',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/lost-log-tail.test.ts',
      name: 'a restart right after a snapshot does not excuse a later loss of the log tail',
    },
  },
  {
    name: 'lost-tail-taken-for-snapshot',
    bug: 'a log that ends before the applied index is reset, as after a snapshot',
    edits: [
      {
        file: 'src/replication/replica/recovery.ts',
        text: 'if (!position.restored) {',
        replacement: 'if (!position.restored && recovered.base.index === 0) {',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/lost-log-tail.test.ts',
      name: 'a server does not start if its log lacks entries that it applied after a snapshot',
    },
  },
  {
    name: 'lost-tail-has-last-term',
    bug: 'entries beyond the end of the log are assumed to have its last term',
    edits: [
      {
        file: 'src/replication/replica/recovery.ts',
        text: ' || index > recovered.lastIndex) return undefined',
        replacement: ') return undefined',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/lost-log-tail.test.ts',
      name: 'a server does not start if its log lacks entries that it applied after a snapshot',
    },
  },
  {
    name: 'address-update-ends-joining',
    bug: 'a joining server whose address is corrected is never promoted',
    edits: [
      {
        file: 'src/replication/replica/members/members.ts',
        text: 'return { ...before, peerUrls: change.peerUrls }',
        replacement: 'return { ...before, peerUrls: change.peerUrls, joining: false }',
      },
    ],
    test: {
      file: 'src/cluster/member/members/joining-address.test.ts',
      name: 'a joining server whose address is corrected is promoted once it has caught up',
    },
  },
  {
    name: 'address-update-forgets-predecessor',
    bug: 'a successor whose address is corrected no longer replaces a member',
    edits: [
      {
        file: 'src/replication/replica/members/members.ts',
        text: 'return { ...before, peerUrls: change.peerUrls }',
        replacement: 'return { ...before, peerUrls: change.peerUrls, replaces: undefined }',
      },
    ],
    test: {
      file: 'src/cluster/member/members/joining-address.test.ts',
      name: 'a successor whose address is corrected still replaces its predecessor, also after restarts',
    },
  },
  {
    name: 'address-update-forgets-instance',
    bug: 'a member whose address is corrected counts as never started',
    edits: [
      {
        file: 'src/replication/replica/members/members.ts',
        text: 'return { ...before, peerUrls: change.peerUrls }',
        replacement: 'return { ...before, peerUrls: change.peerUrls, instance: undefined }',
      },
    ],
    test: {
      file: 'src/cluster/member/members/joining-address.test.ts',
      name: 'a learner whose address is corrected keeps its name and stays a learner',
    },
  },
  {
    name: 'address-update-gives-vote',
    bug: 'a server becomes a voter when its address is corrected, before it has started',
    edits: [
      {
        file: 'src/replication/replica/members/member-rules.ts',
        text: "case 'update':\n      return unlessUrlTaken(change.peerUrls, id)",
        replacement: "case 'update':\n      return ok(afterPromotion(id, record, health.config))",
      },
    ],
    test: {
      file: 'src/cluster/member/members/joining-address.test.ts',
      name: 'a joining server whose address is corrected is promoted once it has caught up',
    },
  },
  {
    name: 'address-update-not-stored',
    bug: 'a corrected address is lost at a restart',
    edits: [
      {
        file: 'src/replication/replica/members/members.ts',
        text: 'else if (written.has(id)) this.#put',
        replacement:
          "else if (change?.type === 'update' && written.has(id)) this.#set(id, record)\n else if (written.has(id)) this.#put",
      },
    ],
    test: {
      file: 'src/cluster/member/members/joining-address.test.ts',
      name: 'a successor whose address is corrected still replaces its predecessor, also after restarts',
    },
  },
  {
    name: 'shrink-keeps-dead-replicas',
    bug: 'a space that shrinks drops live replicas and keeps dead ones',
    edits: [
      {
        file: 'src/cluster/placement/plan.ts',
        text: '(isUnreachable(replica) ? 2e6 : 0)',
        replacement: '(isUnreachable(replica) ? 0 : 0)',
      },
    ],
    test: {
      file: 'src/cluster/spaces/shrinking.long.test.ts',
      name: 'a space that shrinks drops the replicas of dead servers first, wherever they are listed',
    },
  },
  {
    name: 'shrink-loses-quorum',
    bug: 'a replica is removed although most of the remaining ones are dead',
    edits: [
      {
        file: 'src/replication/replica/members/member-rules.ts',
        text: 'if (active >= majorityOf(staying.length)) return undefined',
        replacement: 'if (health.isSpaceGroup || active >= majorityOf(staying.length)) return undefined',
      },
    ],
    test: {
      file: 'src/cluster/spaces/shrinking.long.test.ts',
      name: 'a space keeps surplus replicas while its quorum depends on them',
    },
  },
  {
    name: 'shrink-half-is-quorum',
    bug: 'a replica is removed if half of the remaining ones answer',
    edits: [
      {
        file: 'src/replication/replica/members/member-rules.ts',
        text: 'if (active >= majorityOf(staying.length)) return undefined',
        replacement: 'if (active >= staying.length / 2) return undefined',
      },
    ],
    test: {
      file: 'src/cluster/spaces/shrinking.long.test.ts',
      name: 'a space keeps surplus replicas while its quorum depends on them',
    },
  },
  {
    name: 'shrink-tries-two-replicas',
    bug: 'only the first two leaving replicas are tried, although the quorum needs both',
    edits: [
      {
        file: 'src/cluster/spaces/reconfigure.ts',
        text: 'unreplaced[unreplaced.findIndex(({ id }) => id === lastRejected) + 1]',
        replacement: 'unreplaced.find(({ id }) => id !== lastRejected)',
      },
    ],
    test: {
      file: 'src/cluster/spaces/shrinking.long.test.ts',
      name: 'a space removes its dead replicas although two live ones are listed to leave before them',
    },
  },
  {
    name: 'distant-replica-down-counts',
    bug: 'appends to a distant replica are delayed because of another one that is down',
    edits: [
      {
        file: 'src/raft/lazy-replication.ts',
        text: '  for (const other of core.progress.values()) {\n',
        replacement:
          '  for (const other of core.progress.values()) {\n    if (isQuicker(other, peer)) farthest = Math.max(farthest, distanceTo(other.id) ?? -1)\n',
      },
    ],
    test: {
      file: 'src/raft/lazy-replication.test.ts',
      name: 'if one of two distant replicas is unreachable, the other gets every entry at once until it is back',
    },
  },
  {
    name: 'distant-replica-late-by-newest',
    bug: 'a silent replica counts as prompt as long as it is sent new appends',
    edits: [
      {
        file: 'src/raft/lazy-replication.ts',
        text: 'peer.inflight[0]?.sentMs',
        replacement: 'peer.inflight.at(-1)?.sentMs',
      },
    ],
    test: {
      file: 'src/raft/lazy-replication.test.ts',
      name: 'if one of two distant replicas is silent, the other gets entries at once although a quorum answers',
    },
  },
  {
    name: 'distant-replica-paused-counts',
    bug: 'a replica whose window is full counts as prompt',
    edits: [
      {
        file: 'src/raft/lazy-replication.ts',
        text: "peer.state !== 'replicate' || isPaused(peer, options)",
        replacement: "peer.state !== 'replicate'",
      },
    ],
    test: {
      file: 'src/raft/lazy-replication.test.ts',
      name: 'a distant replica whose window of appends is full does not stand in for the other',
    },
  },
  {
    name: 'restart-drops-lease',
    bug: 'recovery does not pass the stored lease promise on to Raft',
    edits: [
      {
        file: 'src/replication/replica/recovery.ts',
        text: '    ...(promiseMs !== undefined && { promiseMs }),\n',
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/leader-lease.test.ts',
      name: 'a follower that restarts within a lease helps to elect no other leader before it expires',
    },
  },
  {
    name: 'restart-twice-drops-lease',
    bug: 'the first write after a restart erases the stored lease promise',
    edits: [
      {
        file: 'src/raft/core.ts',
        text: 'NEGATIVE_INFINITY,\n    promiseMs,',
        replacement: 'NEGATIVE_INFINITY,\n    promiseMs: 0,',
      },
    ],
    test: {
      file: 'src/raft/dissertation-reads.test.ts',
      name: '6.4.1: a follower that restarts again and again within a lease grants no pre-vote either',
    },
  },
  {
    name: 'restart-grants-pre-vote',
    bug: 'a follower grants pre-votes within a lease',
    edits: [
      {
        file: 'src/raft/election.ts',
        text: 'if (hasGrantedLease(core)) return true',
        replacement: 'if (hasGrantedLease(core) && !received.preVote) return true',
      },
    ],
    test: {
      file: 'src/raft/dissertation-reads.test.ts',
      name: '6.4.1: a follower that restarts again and again within a lease grants no pre-vote either',
    },
  },
  {
    name: 'restart-before-lease-durable',
    bug: 'a lease promise is confirmed before its write has begun',
    edits: [{ file: 'src/raft/leader-lease.ts', text: 'core.durableGrantMs >= minMs && ', replacement: '' }],
    test: {
      file: 'src/raft/dissertation-reads.test.ts',
      name: '6.4.1: a follower whose disk has not stored the promise before a restart does not confirm it afterwards',
    },
  },
  {
    name: 'restart-shortens-lease',
    bug: 'a shorter lease promise replaces a longer one on disk',
    edits: [
      {
        file: 'src/raft/leader-lease.ts',
        text: 'Math.max(activeGrantMs(core), durationMs)',
        replacement: 'durationMs',
      },
    ],
    test: {
      file: 'src/raft/dissertation-reads.test.ts',
      name: '6.4.1: a follower with a short election timeout waits out the lease of its leader after a restart',
    },
  },
  {
    name: 'compacted-waiter-takes-lock',
    bug: 'a waiter takes a compaction for the release of the lock',
    edits: [
      {
        file: 'src/client/locks/wait-queue.ts',
        text: 'found.revision, scope.signal, true)\n',
        replacement: 'found.revision, scope.signal, true)\n    return\n',
      },
    ],
    test: {
      file: 'src/client/locks/compaction.test.ts',
      name: 'a waiter whose revision was compacted reads the queue once, and keeps waiting',
    },
  },
  {
    name: 'compacted-waiter-spins',
    bug: 'a waiter watches again from a compacted revision',
    edits: [
      {
        file: 'src/client/locks/wait-queue.ts',
        text: 'found.revision, scope.signal, true)',
        replacement: 'waiter.token, scope.signal, true)',
      },
    ],
    test: {
      file: 'src/client/locks/compaction.test.ts',
      name: 'a waiter whose revision was compacted reads the queue once, and keeps waiting',
    },
  },
  {
    name: 'compacted-waiter-fails',
    bug: 'a waiter fails although the lock is free after a compaction',
    edits: [
      {
        file: 'src/client/base/wait-scope.ts',
        text: "['compacted', 'wrong-cluster']",
        replacement: "['wrong-cluster']",
      },
    ],
    test: {
      file: 'src/client/locks/compaction.test.ts',
      name: 'a waiter gets the lock although the release was compacted',
    },
  },
  {
    name: 'compacted-waiter-without-key',
    bug: 'a waiter gets the lock although its own key is gone',
    edits: [
      {
        file: 'src/client/locks/wait-queue.ts',
        text: 'ranges, { signal }, waiter))',
        replacement: 'ranges, { signal }))',
      },
    ],
    test: {
      file: 'src/client/locks/compaction.test.ts',
      name: 'a waiter whose own key was deleted in the compacted history does not get the lock',
    },
  },
  {
    name: 'compacted-service-grants-lock',
    bug: 'the Lock service takes a compaction for the release of the lock',
    edits: [
      {
        file: 'src/api/etcd/wait-queue.ts',
        text: 'outOfRange) return check()',
        replacement: 'outOfRange) return done(undefined)',
      },
    ],
    test: {
      file: 'src/api/etcd/lock.test.ts',
      name: 'a waiter of the Lock service keeps its place when its server installs a compacted snapshot',
    },
  },
  {
    name: 'compacted-service-fails',
    bug: 'the Lock service does not recognise a compaction',
    edits: [
      { file: 'src/api/etcd/inner-calls.ts', text: 'compactRevision > 0 ?', replacement: 'compactRevision < 0 ?' },
    ],
    test: {
      file: 'src/api/etcd/lock.test.ts',
      name: 'a waiter of the Lock service keeps its place when its server installs a compacted snapshot',
    },
  },
  {
    name: 'split-refuses-lagging-watch',
    bug: 'a watch that resumes from before a split is sent to the child at once',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/shard-requests.ts',
        text: '(spec.startRevision === 0 || spec.startRevision > handoff.revision)',
        replacement: 'spec.startRevision >= 0',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/slow-watcher.long.test.ts',
      name: 'a watcher that stops reading misses nothing over two splits',
    },
  },
  {
    name: 'split-keeps-resumed-watch',
    bug: 'a watch that resumes from before a split is never sent to the child',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/shard-requests.ts',
        text: '      if (handoff !== undefined) stream.whenSynced()\n',
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/slow-watcher.long.test.ts',
      name: 'a watcher that stops reading misses nothing over two splits',
    },
  },
  {
    name: 'split-skips-child-changes',
    bug: 'a watch begins in the child shard at its present revision',
    edits: [
      {
        file: 'src/client/sharded/sharded-watch.ts',
        text: 'isNew ? undefined : revision + 1',
        replacement: 'undefined',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/slow-watcher.long.test.ts',
      name: 'a watcher that stops reading misses nothing over two splits',
    },
  },
  {
    name: 'split-cancels-unsynced-watch',
    bug: 'a split ends a watch that has not received all changes of the parent',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/shard-requests.ts',
        text: 'if (stream.isSynced(watchId)) {',
        replacement: 'if (stream.isSynced(watchId) || !hasLaggingWatch) {',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/slow-watcher.long.test.ts',
      name: 'a watcher on a congested connection drains the parent before it follows the child',
    },
  },
  {
    name: 'split-forgets-unsynced-watch',
    bug: 'a watch that lags at a split is not sent to the child once it has caught up',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/shard-requests.ts',
        text: '    if (hasLaggingWatch) stream.whenSynced()\n',
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/slow-watcher.long.test.ts',
      name: 'a watcher on a congested connection drains the parent before it follows the child',
    },
  },
  {
    name: 'split-skips-last-revision',
    bug: 'a watch that needs only the last revision before a split misses it',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/shard-requests.ts',
        text: 'spec.startRevision > handoff.revision',
        replacement: 'spec.startRevision >= handoff.revision',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/slow-watcher.long.test.ts',
      name: 'a watch resumes from its token before, at and after the last revision of a split',
    },
  },
  {
    name: 'split-hides-dropped-change',
    bug: 'a watch is not notified that the last change before a split was dropped',
    edits: [
      {
        file: 'src/storage/mvcc/range-transfer.ts',
        text: 'const after = revision + 1',
        replacement: 'const after = revision',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/slow-watcher.long.test.ts',
      name: 'a watcher that lags until the parent has dropped the moved keys fails, and skips nothing',
    },
  },
  {
    name: 'peer-ttl-unchecked',
    bug: 'a TTL from a peer may be so large that it cannot be stored',
    edits: [{ file: 'src/replication/crdt/validation.ts', text: ' || endsMs > MAX_NUMBER', replacement: '' }],
    test: {
      file: 'src/replication/crdt/validation.test.ts',
      name: 'a message with a number out of range changes nothing',
    },
  },
  {
    name: 'peer-advances-own-actor',
    bug: 'a snapshot from a peer may raise the sequence number of this replica',
    edits: [
      { file: 'src/replication/crdt/validation.ts', text: 'lastOwn.number + 1 }', replacement: 'MAX_NUMBER + 1 }' },
    ],
    test: {
      file: 'src/replication/crdt/validation.test.ts',
      name: 'a peer cannot advance the sequence number of this replica',
    },
  },
  {
    name: 'peer-changes-snapshot-vector',
    bug: 'a later message of a snapshot may have values that the first vector does not cover',
    edits: [
      {
        file: 'src/replication/crdt/full-sync-receiver.ts',
        text: '!covers(merge.peerVector, message.vector)',
        replacement: '!covers(message.vector, merge.peerVector)',
      },
    ],
    test: {
      file: 'src/replication/crdt/validation.test.ts',
      name: 'a snapshot with a value that its vector does not cover is rejected',
    },
  },
]
