/**
 * The leader unpacks the backlog of a queue whose automatic packing has stopped, one bounded step at a time. The workers
 * for whose sake it has stopped see no packed job, and so would sleep beside it.
 */
import type { Timer } from '../../../platform/world/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import type { MemberState } from '../member.ts'

const RETRY_MS = 1_000

export type JobUnpacker = {
  /** Call after each leader change. */
  onLeader(): void
  close(): void
}

type State = { readonly type: 'idle' | 'proposing' | 'closed' } | { readonly type: 'waiting'; readonly timer: Timer }

export function startJobUnpacker(
  { world: { clock }, settings }: MemberState,
  replica: Pick<Replica, 'store' | 'onJobs' | 'status' | 'propose'>,
): JobUnpacker {
  let state: State = { type: 'idle' }

  const stepAfter = (delayMs: number): void => {
    state = { type: 'waiting', timer: clock.setTimer(delayMs, step) }
  }

  const nextQueue = (): Uint8Array | undefined => {
    const name = replica.store.queues.packing.firstUnpacking()
    return name !== undefined && replica.status().role === 'leader' ? name : undefined
  }

  const step = (): void => {
    const bytes = nextQueue()
    state = { type: bytes === undefined ? 'idle' : 'proposing' }
    if (bytes === undefined) return
    const deadlineMs = clock.monotonicMs() + settings.requestTimeoutMs
    replica.propose({ kind: 'doUnpack', bytes, session: undefined, deadlineMs }, (result) => {
      if (state.type === 'proposing') stepAfter(result.ok ? 0 : RETRY_MS)
    })
  }

  // It runs while an entry is applied, so the step follows in a later turn.
  const check = (): void => {
    if (state.type === 'idle' && nextQueue() !== undefined) stepAfter(0)
  }

  const stopListening = replica.onJobs(check)
  check()
  return {
    onLeader: check,
    close() {
      stopListening()
      if (state.type === 'waiting') state.timer.cancel()
      state = { type: 'closed' }
    },
  }
}
