/** Mutants in what a cluster needs to run for years: bounded files, checks at startup, and a size that comes to rest. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const STARTUP = 'src/cluster/member/storage/startup-check.ts'
const inDamaged = (name: string) => ({ file: 'src/cluster/spaces/damaged-replicas.long.test.ts', name })
const inSizing = (name: string) => ({ file: 'src/cluster/placement/sizing.test.ts', name })

export const CHURN_MUTANTS: readonly Mutant[] = [
  {
    name: 'identity-keeps-removed-peers',
    bug: 'the identity file keeps every peer that the server has met',
    edits: [
      {
        file: 'src/cluster/member/members/known-peers.ts',
        text: 'others.filter((id) => !membership.removed.has(id))',
        replacement: 'others',
      },
    ],
    test: {
      file: 'src/cluster/member/members/known-peers.test.ts',
      name: 'the identity file lists only the present members',
    },
  },
  {
    name: 'memory-checkpoint-outgrows-limit',
    bug: 'the in-memory engine writes a checkpoint that it cannot read',
    edits: [{ file: 'src/storage/engine/memory.ts', text: 'parts, memory.limitBytes', replacement: 'parts, Infinity' }],
    test: {
      file: 'src/storage/engine/memory.test.ts',
      name: 'a checkpoint too large to be read fails, and the last one still opens',
    },
  },
  {
    name: 'offline-file-outgrows-limit',
    bug: 'an offline client appends to its file beyond the size that it can read',
    edits: [
      {
        file: 'src/client/offline/file-store.ts',
        text: ' || state.endBytes + line.length > limitOf(state)',
        replacement: '',
      },
    ],
    test: {
      file: 'src/client/offline/file-store.test.ts',
      name: 'the file never outgrows the limit with which it is read',
    },
  },
  {
    name: 'data-server-starts-without-log',
    bug: 'a data server starts although its log is gone',
    edits: [
      { file: STARTUP, text: '  if (!groups.some((group) => recovered.has(group))) return lostLog\n', replacement: '' },
    ],
    test: inDamaged('a data server without its log does not start'),
  },
  {
    name: 'replica-list-may-vanish',
    bug: 'a server without its list of replicas erases them, and creates them again under the same ids',
    edits: [{ file: STARTUP, text: ' && !hosted.wasStored)', replacement: ' && hosted.list.length < 0)' }],
    test: inDamaged('a voter without its copies.json does not start'),
  },
  {
    name: 'last-damaged-replica-leaves',
    bug: 'a server gives up a damaged replica although no other can rebuild it',
    edits: [
      {
        file: 'src/cluster/spaces/damaged-replicas.ts',
        text: ' || served.leaderOf(space) === undefined',
        replacement: '',
      },
    ],
    test: inDamaged('a damaged replica stays listed while its space has no leader'),
  },
  {
    name: 'failed-shrink-is-repeated',
    bug: 'the sizer forgets that a size has proved too small',
    edits: [
      {
        file: 'src/cluster/placement/sizing.ts',
        text: 'failed.servers + 1 + lost',
        replacement: 'failed.servers + lost',
      },
    ],
    test: inSizing('a shrink that slow machines or indivisible data undo is repeated only once the demand has fallen'),
  },
  {
    name: 'cancelled-shrink-keeps-note',
    bug: 'a server still counts as empty of objects after the sizer has cancelled its drain',
    edits: [
      {
        file: 'src/replication/replica/apply/apply-command.ts',
        text: 'if (catalogue.drained !== drained)',
        replacement: "if (operation.request.type === 'drain')",
      },
    ],
    test: {
      file: 'src/objects/placement-groups/cancelled-shrink.long.test.ts',
      name: 'a second shrink moves the objects that servers got after the first was cancelled',
    },
  },
  {
    name: 'successor-removed-first',
    bug: 'the sizer removes a server whose predecessor keeps the slot, so that it joins again for ever',
    edits: [
      {
        file: 'src/cluster/placement/slot-plan.ts',
        text: 'inHighest.find(({ leaves }) => leaves === true) ?? ',
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/placement/slot-plan.test.ts',
      name: 'a server is not removed from a slot that its predecessor still keeps, and the plan says what to do',
    },
  },
]
