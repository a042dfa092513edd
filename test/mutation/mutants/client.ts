/** Mutants in the client: retries, watch resumption, leases and locks. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LINE = 'src/client/locks/wait-queue.ts'

export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'blob-upload-keeps-dead-server',
    bug: 'a restore sends every retry of a blob to the server that is down',
    edits: [
      {
        file: 'src/client/object-backup.ts',
        text: 'if (!isServerHealthy) balancer.failed(serverIndex)',
        replacement: '',
      },
    ],
    test: {
      file: 'src/client/object-backup.test.ts',
      name: 'after a blob upload finds its server down, the retry goes to another',
    },
  },
  {
    name: 'zero-timeout-skips-first-try',
    bug: 'a timeout of zero fails before the first try',
    edits: [{ file: 'src/client/base/wait-scope.ts', text: '|| timeoutMs > 0)', replacement: '|| timeoutMs >= 0)' }],
    test: { file: 'src/client/zero-timeout.test.ts', name: 'a zero timeout passes only open barriers' },
  },
  {
    name: 'session-outlives-deadline',
    bug: 'a restart extends a login session',
    edits: [
      {
        file: 'src/client/primitives/session-records.ts',
        text: 'return isOutdated ? undefined',
        replacement: 'return isOutdated || lease !== 0n ? undefined',
      },
    ],
    test: {
      file: 'src/client/primitives/round-trips.test.ts',
      name: 'a session expires on time although its lease is extended',
    },
  },
  {
    name: 'update-repeats-transform',
    bug: 'each update applies a schema’s transform again',
    edits: [
      {
        file: 'src/client/base/codec.ts',
        text: 'readsDifferently.has(path))',
        replacement: 'readsDifferently.has(`${path}.`))',
      },
    ],
    test: {
      file: 'src/client/watches/views.test.ts',
      name: 'update and transact refuse to repeat a transform, and a put warns of it',
    },
  },
  {
    name: 'duplicate-after-retry',
    bug: 'a write that its client retries takes effect twice',
    edits: [
      {
        file: 'src/replication/replica/apply/apply-command.ts',
        text: "if (earlier !== undefined) {\n      world.probe?.('resent-write-recognised')",
        replacement: "if (earlier !== undefined && entry.index < 0) {\n      world.probe?.('resent-write-recognised')",
      },
    ],
    scenario: 'kv',
    check: 'revisions',
    seeds: 40,
  },
  {
    name: 'number-of-another',
    bug: 'a write that reuses a session’s sequence number gets the earlier write’s response, and has no effect',
    edits: [
      {
        file: 'src/replication/replica/proposals/sessions.ts',
        text: 'if (cached.fingerprint !== fingerprint) {',
        replacement: 'if (cached.revision < 0) {',
      },
    ],
    scenario: 'kv',
    check: 'revisions',
    seeds: 40,
  },
  {
    name: 'resent-under-new-number',
    bug: 'the client retries a write under a new sequence number',
    edits: [
      {
        file: 'src/client/rpc/write-tracker.ts',
        text: 'if (this.#slot === undefined && !isOpen) this.#slot = this.#sessions.take(server)',
        replacement: 'this.#slot = this.#sessions.take(server)',
      },
    ],
    scenario: 'dense-faults',
    check: 'revisions',
    seeds: 10,
  },
  {
    name: 'resent-without-session',
    bug: 'the client retries a write that no server can deduplicate',
    edits: [
      {
        file: 'src/client/rpc/write-tracker.ts',
        text: 'if (!isOpen) this.release()\n      return isOpen ? undefined : this.#metadata',
        replacement: 'return this.#metadata',
      },
      {
        file: 'src/client/rpc/write-tracker.ts',
        text: 'return this.#slot !== undefined\n',
        replacement: 'return true\n',
      },
    ],
    scenario: 'dense-faults',
    check: 'revisions',
    seeds: 15,
  },
  {
    name: 'unknown-called-failed',
    bug: 'the client reports the last refusal though an earlier attempt may have taken effect',
    edits: [
      {
        file: 'src/client/rpc/attempts.ts',
        text: "if (open === undefined || last.code === 'outcome-unknown') return last",
        replacement: 'if (open === undefined || last.message.length > 0) return last',
      },
    ],
    test: {
      file: 'src/client/rpc/retry-policy.test.ts',
      name: 'a rejection after a lost attempt leaves the outcome unknown',
    },
  },
  {
    name: 'late-server-waited-for',
    bug: 'the client waits for a server that is partitioned from the leader, although others would answer',
    edits: [
      {
        file: 'src/client/rpc/attempts.ts',
        text: 'const LATE_AFTER_MS = 1_000',
        replacement: 'const LATE_AFTER_MS = 60_000',
      },
    ],
    scenario: 'partial-partition',
    check: 'failover-latency',
    seeds: 10,
  },
  {
    name: 'waiter-gives-up-after-compaction',
    bug: 'a lock’s waiter gives up if the history was compacted while it was partitioned',
    edits: [
      {
        file: 'src/client/base/wait-scope.ts',
        text: "!['compacted', 'wrong-cluster'].includes(error.code)",
        replacement: "!['wrong-cluster'].includes(error.code)",
      },
    ],
    scenario: 'long-lock-wait',
    check: 'lock-fairness',
    seeds: 3,
  },
  {
    name: 'watch-lost-on-failover',
    bug: 'after a failover, a watch resumes from the new server’s revision, not from its own',
    edits: [
      {
        file: 'src/client/watches/watch.ts',
        text: 'if (next === 0) next = startPoint.after(revision, found)',
        replacement: 'next = revision + 1',
      },
    ],
    scenario: 'watch',
    check: 'watch-order',
    seeds: 5,
  },
  {
    name: 'watch-resumes-one-early',
    bug: 'after a failover, a watch requests its last revision again and delivers duplicates',
    edits: [
      {
        file: 'src/client/watches/watch.ts',
        text: 'create: () => createRequest(options, interval, next)',
        replacement: 'create: () => createRequest(options, interval, next > 1 ? next - 1 : next)',
      },
      { file: 'src/client/watches/watch.ts', text: '.filter(({ kv }) => kv.modRevision >= next)', replacement: '' },
    ],
    scenario: 'watch',
    check: 'watch-order',
    seeds: 5,
  },
  {
    name: 'lease-counted-from-answer',
    bug: 'the client counts a lease’s TTL from the response, not from the request',
    edits: [
      {
        file: 'src/client/leases/leases.ts',
        text: 'validUntilMs: requestedMs + ttlMs,',
        replacement: 'validUntilMs: world.clock.monotonicMs() + ttlMs,',
      },
    ],
    test: {
      file: 'src/client/leases/leases.long.test.ts',
      name: 'validity counts from the request, however late the response',
    },
  },
  {
    name: 'lock-after-any-change',
    bug: 'a waiter takes the lock when its predecessor in the queue is gone, although another client holds it',
    edits: [
      {
        file: LINE,
        text: 'await nextChange(client, { key: found.kv.key }, found.revision, scope.signal, true)',
        replacement:
          'return void (await nextChange(client, { key: found.kv.key }, found.revision, scope.signal, true))',
      },
    ],
    scenario: 'lock',
    check: 'lock-order',
    seeds: 60,
  },
  {
    name: 'lock-not-fenced',
    bug: 'the comparison that should hold while the lock is held always holds',
    edits: [
      {
        file: 'src/client/locks/lock-handle.ts',
        text: 'compare: stillExists(waiter) },',
        replacement: 'compare: stillExists({ key: new Uint8Array(1), token: 0 }) },',
      },
    ],
    scenario: 'lock',
    check: 'lock-order',
    seeds: 10,
  },
  {
    name: 'lock-neighbour-unseen',
    bug: 'a client that joins the wait queue right after another does not see that one',
    edits: [
      {
        file: 'src/protocol/wire/lock-keys.ts',
        text: '0 : before - 1,',
        replacement: '0 : before - 2,',
      },
    ],
    scenario: 'lock',
    check: 'lock-order',
    seeds: 20,
  },
  {
    name: 'job-completed-by-former-worker',
    bug: 'a worker completes a job that it has lost to another one',
    edits: [
      {
        file: 'src/client/queue/commit/completion.ts',
        text: '.if(...completionGuards(records, jobs))',
        replacement: '.if()',
      },
    ],
    test: {
      file: 'src/client/queue/job-queue.long.test.ts',
      name: 'a worker that lost its claim is notified, and cannot complete the job',
    },
  },
  {
    name: 'job-claimed-twice',
    bug: 'a worker takes a job that another one has',
    edits: [
      {
        file: 'src/storage/mvcc/queue/queue-index.ts',
        text: 'if (to === undefined) this.#putFree(writer, queue, id, job)\n      else this.#removeFree(writer, queue, id, job)',
        replacement: 'this.#putFree(writer, queue, id, job)',
      },
    ],
    test: {
      file: 'src/client/queue/dispatch/dispatcher.long.test.ts',
      name: 'a job that a client has claimed by itself is free once that lease expires',
    },
  },
  {
    name: 'job-before-its-time',
    bug: 'delayed jobs are delivered before they are due',
    edits: [
      {
        file: 'src/storage/mvcc/queue/due-jobs.ts',
        text: 'if (atMs <= timeMs) items.push(item)',
        replacement: 'items.push(item)',
      },
      { file: 'src/storage/mvcc/queue/dequeue.ts', text: 'if (atMs > timeMs) {', replacement: 'if (atMs < 0) {' },
    ],
    scenario: 'queue',
    check: 'queue-early',
    seeds: 10,
  },
  {
    name: 'job-tried-once-more',
    bug: 'a job gets one attempt more than its limit',
    edits: [
      {
        file: 'src/client/queue/job-metadata.ts',
        text: '=> version - value.writes',
        replacement: '=> version - value.writes - 1',
      },
    ],
    scenario: 'queue',
    check: 'queue-tries',
    seeds: 40,
  },
  {
    name: 'counter-not-compared',
    bug: 'a counter is written without comparing it, so concurrent updates are lost',
    edits: [
      {
        file: 'src/client/primitives/cas-updates.ts',
        text: "view.when('').modRevision.equals(known?.modRevision ?? 0)",
        replacement: "view.when('').modRevision.notEquals(-1 - (known?.modRevision ?? 0))",
      },
    ],
    scenario: 'counter',
    check: 'counter',
    seeds: 20,
  },
  {
    name: 'limit-forgotten',
    bug: 'what a subject has used of its limit is forgotten when another client writes it',
    edits: [
      {
        file: 'src/client/primitives/cas-updates.ts',
        text: 'cachedKey.known = result.succeeded ? { value, modRevision: revision } : result.results[0]',
        replacement:
          'cachedKey.known = result.succeeded ? { value, modRevision: revision } : result.results[0] && { value: known?.value, modRevision: result.results[0].modRevision }',
      },
    ],
    scenario: 'rate-limit',
    check: 'limit-over',
    seeds: 20,
  },
  {
    name: 'handshake-blames-server-for-stall',
    bug: 'a client whose event loop was blocked during its handshake reports a healthy server as unreachable',
    edits: [{ file: 'src/client/rpc/handshake.ts', text: 'setLoopTimer(clock, ', replacement: 'clock.setTimer(' }],
    test: {
      file: 'test/integration/blocked-loop.long.test.ts',
      name: 'a first call outlasts a blocked event loop, whichever step it has reached',
    },
  },
]
