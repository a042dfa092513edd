/** Mutants in the transport between members. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const TRANSPORT_MUTANTS: readonly Mutant[] = [
  {
    name: 'changed-record-taken',
    mistake: 'members do not look at the tags of what they are sent: whatever somebody on the line changed is taken',
    edits: [
      {
        file: 'src/replication/transport/framing.ts',
        text: 'if (!equalProofs(tag(sequence++, whole), sentTag)) {',
        replacement: 'if (!equalProofs(tag(sequence, whole), tag(sequence++, whole))) {',
      },
    ],
    scenario: 'kv',
    check: 'raft log-matching',
    seeds: 60,
  },
]
