/** Mutants in the sizing rules, the scaling policy and its hooks. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const SLOTS = 'src/replication/replica/spaces/slots.ts'
const SIZING = 'src/cluster/placement/sizing.ts'
const scenario = 'scaling'
const inLab = (name: string) => ({ file: 'src/lab/scenarios/scaling.long.test.ts', name })
const inSizing = (name: string) => ({ file: 'src/cluster/placement/sizing.test.ts', name })

export const SCALING_MUTANTS: readonly Mutant[] = [
  {
    name: 'join-outside-the-number',
    bug: 'a server joins although the policy has no slot for it',
    edits: [
      {
        file: 'src/replication/replica/members/member-entries.ts',
        text: '  if (slotRejection !== undefined) return slotRejection\n',
        replacement: '',
      },
    ],
    scenario,
    check: 'slots',
    seeds: 8,
  },
  {
    name: 'number-falls-before-removal',
    bug: 'the number falls when a drain begins, so the hook stops a server that has data',
    edits: [
      {
        file: SLOTS,
        text: '{ ...slots, servers, draining }))',
        replacement: '{ ...slots, servers: servers - draining.length, draining }))',
      },
    ],
    scenario,
    check: 'slots',
    seeds: 2,
  },
  {
    name: 'taken-slot-given-up',
    bug: 'an empty slot is given up although a server has joined in it meanwhile',
    edits: [{ file: SLOTS, text: 'if (highestSlot(slots, members) > servers)', replacement: 'if (servers < 0)' }],
    test: {
      file: 'src/replication/replica/spaces/slots.test.ts',
      name: 'the number falls only with the removal of the highest member, and not by a stale or hasty change',
    },
  },
  {
    name: 'sizer-undoes-operator-drain',
    bug: 'the sizer keeps its mark on a server that an operator drains, and later undoes that drain',
    edits: [
      {
        file: 'src/replication/replica/spaces/catalogue.ts',
        text: '          scaling.onOperatorDrain(change.server, writer)\n',
        replacement: '',
      },
    ],
    test: inLab('a change of the policy undoes the sizer’s drain, and never an operator’s'),
  },
  {
    name: 'hook-stops-without-leader',
    bug: 'a hook may stop servers by a number that no leader has confirmed',
    edits: [
      {
        file: 'src/ops/scale/follow-size.ts',
        text: 'isGrowOnly: resize.isGrowOnly || !lock',
        replacement: 'isGrowOnly: false',
      },
    ],
    test: inLab('without a leader a hook starts the voters that a stale round has stopped, and stops none'),
  },
  {
    name: 'missing-report-shrinks',
    bug: 'the sizer counts a server without a report as idle',
    edits: [{ file: SIZING, text: 'isLoadKnown && unreported === 0 && ', replacement: '' }],
    test: inSizing('a missing report does not count as no load'),
  },
  {
    name: 'size-oscillates',
    bug: 'the wait before shrinking never doubles',
    edits: [{ file: SIZING, text: 'doublings + Number(wasHasty)', replacement: 'doublings * Number(wasHasty)' }],
    test: inSizing('in the model a peak every 20 minutes does not make the size oscillate'),
  },
  {
    name: 'rejoin-deletes-replica',
    bug: 'a removed member’s directory is deleted although it holds a replica',
    edits: [
      { file: 'src/cli/server/rejoin.ts', text: 'hosted.list.length > 0', replacement: 'hosted.list.length < 0' },
    ],
    test: { file: 'src/cli/server/rejoin.long.test.ts', name: 'files that may hold a replica or a blob are kept' },
  },
]
