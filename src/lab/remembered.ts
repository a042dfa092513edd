/** Summarizes a run as the console would, from its servers' own event histories. */
import { joinPast, storyOf, type Told } from '../ops/health/index.ts'
import type { HistoryAnswer } from '../protocol/wire/index.ts'
import type { SimServer } from './sim-server.ts'
import { EPOCH_MS } from './sim/clock.ts'

/** Returns events newest first, in simulated time. Sends no requests, so the trace is unaffected. */
export function toldByServers(servers: readonly SimServer[], nowMs: number): readonly Told[] {
  const answers = servers.flatMap(({ name, running, removed }): readonly [string, HistoryAnswer | undefined][] => {
    if (removed) return []
    const known = running?.remembered()
    return [[name, known && { ...known, name, spaces: Object.fromEntries(known.spaces) }]]
  })
  const { told } = storyOf(joinPast(new Map(answers), nowMs))
  return told.map(({ atMs, toMs, text, isOutage }) => ({
    atMs: atMs - EPOCH_MS,
    toMs: toMs && toMs - EPOCH_MS,
    text,
    isOutage,
  }))
}
