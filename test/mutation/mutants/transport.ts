/** Mutants in the transport between members. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const TRANSPORT_MUTANTS: readonly Mutant[] = [
  {
    name: 'changed-record-taken',
    bug: 'members do not verify authentication tags, and accept records that were modified in transit',
    edits: [
      {
        file: 'src/replication/transport/framing.ts',
        text: 'if (!equalProofs(tag(sequence++, whole), sentTag)) {',
        replacement: 'if (!equalProofs(tag(sequence, whole), tag(sequence++, whole))) {',
      },
    ],
    test: {
      file: 'src/replication/transport/framing.long.test.ts',
      name: 'every bit flip is detected, and only the intact frames before it are delivered',
    },
  },
  {
    name: 'key-for-any-certificate',
    bug: 'every trusted certificate gets the cluster key, also that of a client',
    edits: [
      {
        file: 'src/server/key-handover.ts',
        text: 'call.isFromServerAt?.(host) !== true',
        replacement: 'call.isFromServerAt === undefined',
      },
    ],
    test: {
      file: 'src/server/peer-port.test.ts',
      name: 'only an added member gets the cluster key, at the peer port, with a certificate for its host',
    },
  },
  {
    name: 'key-for-started-member',
    bug: 'a member that has run before gets the cluster key again',
    edits: [
      { file: 'src/server/key-handover.ts', text: 'clientUrls.length === 0', replacement: 'clientUrls.length >= 0' },
    ],
    test: {
      file: 'src/server/peer-port.test.ts',
      name: 'only an added member gets the cluster key, at the peer port, with a certificate for its host',
    },
  },
  {
    name: 'second-cluster-key',
    bug: 'the first member generates a cluster key although the others have one',
    edits: [{ file: 'src/server/key-handover.ts', text: ' && refusals.length === 0', replacement: '' }],
    test: {
      file: 'src/server/peer-port.test.ts',
      name: 'a member that lost its disk neither generates a second key nor gets the first',
    },
  },
  {
    name: 'peer-port-serves-clients',
    bug: 'a peer URL answers calls without the token of a member',
    edits: [
      {
        file: 'src/server/peer-port.ts',
        text: '!needsNoToken && !isMember(call)',
        replacement: '!needsNoToken && call.cancelled',
      },
    ],
    test: {
      file: 'src/server/peer-port.test.ts',
      name: 'a peer port without TLS serves members only, and gives no key',
    },
  },
  {
    name: 'trickle-keeps-link-open',
    bug: 'any byte counts as a sign of life, although no record is ever completed',
    edits: [
      {
        file: 'src/replication/transport/session.ts',
        text: 'const MIN_PROGRESS_BYTES = 4_096',
        replacement: 'const MIN_PROGRESS_BYTES = 0',
      },
    ],
    test: {
      file: 'src/replication/transport/session.test.ts',
      name: 'heartbeats that trickle into a truncated record do not keep a session open',
    },
  },
]
