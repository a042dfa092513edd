/**
 * The members that are closed to new replicas, and cannot be removed before their records note that they hold no blobs.
 * Blob placement is outside the catalogue: `objects/placement-groups/closing.ts` makes the check.
 */
import { type Done, type MemberId } from '../../../platform/base/index.ts'
import { encodeMemberChange } from '../../../protocol/wire/index.ts'
import { drainStates, withUnstartedSuccessor } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'
import type { Metadata } from '../metadata/metadata.ts'

/** `reopenings` tells this closing of the server from later ones. */
type Closing = { readonly id: MemberId; readonly reopenings: number }

export interface Closings {
  /** The home group's log index of the local metadata. */
  index(): number
  /** The closed members without the note, as of `index`. */
  pending(): readonly Closing[]
  /** Notes that the member holds no blobs. Fails if it was reopened meanwhile. */
  noteEmptied(closing: Closing, done: Done<unknown>): void
}

export function createClosings({ world, settings }: MemberState, home: Metadata): Closings {
  return {
    index: () => home.status().appliedIndex,
    pending() {
      const { members } = home.status().membership
      const drainStateOf = drainStates(members, home.drained())
      const unsucceeded = withUnstartedSuccessor(members)
      return (
        members
          .filter((member) => drainStateOf(member) === 'closed')
          // A server that is still the last resort of new placement groups might not stay empty.
          .filter(({ id, leaves }) => leaves || home.drained().has(id) || !unsucceeded.has(id))
          .map(({ id, reopenings = 0 }) => ({ id, reopenings }))
      )
    },
    noteEmptied(closing, done) {
      const bytes = encodeMemberChange({ type: 'emptied', ...closing })
      const deadlineMs = world.clock.monotonicMs() + settings.requestTimeoutMs
      home.propose({ kind: 'member', bytes, session: undefined, deadlineMs }, done)
    },
  }
}
