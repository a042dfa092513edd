/** The transition of `op.wake`. */
import type { Records } from '../key-layout.ts'
import { laterValueOf } from './job-state.ts'
import type { JobTransition } from './transition.ts'
import { promote, type ObservedJob } from './unclaimed.ts'

/** Wakes this run whatever it waits for, because its handler was not done when it was suspended. */
export type Lingering = { readonly run: string; readonly lingerMs: number }

/** Makes a run ready that is suspended in `waitFor` or `map`. For any other job it has no writes. */
export function wake(records: Records, job: ObservedJob, lingering?: Lingering): JobTransition {
  const { id, state, about } = job
  // A suspension after the read would miss the event that commits with this.
  const unchanged = {
    guards: [records.later.when(id).modRevision.equals(laterValueOf(state)?.modRevision ?? 0)],
    writes: [],
  }
  if (state.type !== 'suspended' || about?.value.suspension === undefined) return unchanged
  const { suspension, ...metadata } = about.value
  if (lingering === undefined ? !suspension.isWakeable : lingering.run !== metadata.run) return unchanged
  const { version, modRevision } = about
  return promote(
    records,
    { ...job, about: { ...about, version, modRevision, value: { ...metadata, ...lingering } } },
    0,
  )
}
