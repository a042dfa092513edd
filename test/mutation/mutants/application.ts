/** Mutants in rate limits, queues and locks, under failover and lost responses. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const APPLICATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'limit-of-last-window',
    bug: 'a caller’s usage in one window of a rate limit still counts in the next one',
    edits: [
      {
        file: 'src/client/primitives/rate-limit-algorithms.ts',
        text: 'const used = use?.atMs === atMs ? use.used : 0\n    if (used',
        replacement: 'const used = use?.used ?? 0\n    if (used',
      },
    ],
    scenario: 'application',
    check: 'limit-early',
    seeds: 5,
  },
  {
    name: 'live-claim-released-as-orphan',
    bug: 'after a lost response, a worker also releases the claims of its running jobs',
    edits: [
      {
        file: 'src/client/queue/dispatch/orphaned-claims.ts',
        text: '!marks.has(readClaim(text(claim.bytes)).mark)',
        replacement: "readClaim(text(claim.bytes)).mark === ''",
      },
    ],
    test: {
      file: 'src/client/queue/worker/outages.long.test.ts',
      name: 'a claim whose response was lost is released, at no attempt',
    },
  },
  {
    name: 'job-taken-unawares',
    bug: 'a job stays claimed by a worker that does not know of it, because the response to the claim was lost',
    edits: [
      {
        file: 'src/client/queue/dispatch/dispatcher.ts',
        text: 'if (!hadNoEffect)',
        replacement: "if (!hadNoEffect && mark === '')",
      },
    ],
    test: {
      file: 'src/client/queue/worker/outages.long.test.ts',
      name: 'a claim whose response was lost is released, at no attempt',
    },
  },
  {
    name: 'limit-counts-last-call',
    bug: 'of the calls that a large rate limit records together, only the last ones count',
    edits: [
      {
        file: 'src/client/primitives/rate-limit-algorithms.ts',
        text: 'count: cost + (same?.count ?? 0)',
        replacement: 'count: cost',
      },
    ],
    test: {
      file: 'src/client/primitives/rate-limit-algorithms.test.ts',
      name: 'no sliding window has more calls than its limit, however large that is',
    },
  },
  {
    name: 'job-waits-for-vanished',
    bug: 'a job waits for the worker that was woken for it, although that one has vanished and others are idle',
    edits: [
      {
        file: 'src/cluster/member/requests/job-waiters.ts',
        text: 'const CLAIM_TIMEOUT_MS = 50',
        replacement: 'const CLAIM_TIMEOUT_MS = 5_000',
      },
    ],
    scenario: 'application',
    check: 'job-late',
    seeds: 4,
  },
  {
    name: 'lock-freed-unseen',
    bug: 'a client that waits for a lock misses that it was released before the client began to watch',
    edits: [
      {
        file: 'src/client/base/wait-scope.ts',
        text: '{ ...keys, startRevision: revision + 1, signal, noPut }',
        replacement: '{ ...keys, signal, noPut }',
      },
    ],
    scenario: 'application',
    check: 'lock-wait',
    seeds: 5,
  },
  {
    name: 'watch-outlives-its-call',
    bug: 'the watches of a disconnected client are kept, and still receive events',
    edits: [
      { file: 'src/api/etcd/watch-stream.ts', text: 'onCancel: () => close(open),', replacement: 'onCancel() {},' },
    ],
    scenario: 'resource-leaks',
    check: 'resource-leak',
    seeds: 3,
  },
]
