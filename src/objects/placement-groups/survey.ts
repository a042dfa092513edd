/** Polls all servers for their blob statistics and free space. */
import type { MemberId } from '../../platform/base/index.ts'
import { whenAll } from '../../platform/base/index.ts'
import type { ServerPlace } from '../../cluster/placement/index.ts'
import type { ShardTallies } from '../../protocol/wire/index.ts'
import type { Address } from '../../platform/world/index.ts'

export type SurveyContext = {
  readonly self: MemberId
  readonly places: () => readonly ServerPlace[]
  readonly ownTallies: () => ShardTallies
  /** Calls back with undefined if the server does not respond. */
  readonly askTallies: (server: Address, untilMs: number, done: (told: ShardTallies | undefined) => void) => void
}

/** Poll results by server. Servers that did not respond are absent. */
export type Survey = ReadonlyMap<MemberId, ShardTallies>

export function askAll(
  { self, places, ownTallies, askTallies }: SurveyContext,
  untilMs: number,
  done: (told: Survey) => void,
): void {
  const told = new Map([[self, ownTallies()]])
  const others = places().filter(({ server, awayMs }) => server !== self && awayMs === 0)
  const answered = whenAll(others.length, () => done(told))
  for (const { server, address } of others) {
    if (address === undefined) answered()
    else
      askTallies(address, untilMs, (tallies) => {
        if (tallies !== undefined) told.set(server, tallies)
        answered()
      })
  }
}
