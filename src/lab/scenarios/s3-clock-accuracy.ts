/**
 * Tracks whether cluster time has been accurate since the run began: no monotonic clock drifted, and only a minority of
 * the running servers' wall clocks was ever wrong. Otherwise time-based checks are inconclusive.
 */
import type { Stage } from '../run-case.ts'
import { EPOCH_MS } from '../sim/clock.ts'

const POLL_MS = 50
/** Tolerance on cluster time, since servers exchange clock readings with network delay. */
export const SLACK_MS = 400

export interface ClockAccuracy {
  readonly isRight: () => boolean
  stop(): void
}

export function watchClocks({ simulation, cluster }: Pick<Stage, 'simulation' | 'cluster'>): ClockAccuracy {
  const wrong = new Set<string>()
  let hasLeft = false
  let isStopped = false
  const look = (): void => {
    const { nowMs } = simulation
    for (const { name, process } of cluster.servers) {
      if (Math.abs(process.clock.localMs(nowMs) - nowMs) > SLACK_MS / 2) hasLeft = true
      if (Math.abs(process.clock.wallMs(nowMs) - EPOCH_MS - nowMs) > SLACK_MS / 2) wrong.add(name)
    }
    // A server with a wrong clock that starts now cannot be outvoted.
    const accurate = cluster.servers.filter(({ name, running }) => running !== undefined && !wrong.has(name))
    if (wrong.size > 0 && accurate.length <= wrong.size) hasLeft = true
  }
  const lookAgain = (): void => {
    if (isStopped) return
    look()
    simulation.at(simulation.nowMs + POLL_MS, lookAgain)
  }
  simulation.at(POLL_MS, lookAgain)
  return {
    isRight() {
      if (!isStopped) look()
      return !hasLeft && wrong.size <= (cluster.servers.length - 1) / 2
    },
    stop: () => void (isStopped = true),
  }
}
