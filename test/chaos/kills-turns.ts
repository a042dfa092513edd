/**
 * Kills servers with SIGKILL one after the other, at random moments, and starts them again. At most two are down at
 * once, not counting servers that are hit while they recover.
 */
import type { Draws } from '../../src/lab/index.ts'
import { drawsOf } from '../../src/lab/index.ts'
import { pause, type ServerProcesses } from '../support/processes.testkit.ts'

export type Turns = {
  readonly kills: number
  readonly seed: number
  /** No server is killed after this time. */
  readonly longestMs?: number
  /** Does something else before a kill. It may use the numbers from `item` on. */
  readonly before: (draws: Draws, item: number) => void
  /** Does something else after a kill. `count` is the number of kills until then. */
  readonly after?: (draws: Draws, item: number, count: number) => void
}

/** Returns the number of kills. All servers have been started again then, and may still recover. */
export async function killInTurn(servers: ServerProcesses, turns: Turns): Promise<number> {
  const { kills, seed, longestMs = Number.POSITIVE_INFINITY, before, after } = turns
  const endMs = performance.now() + longestMs
  const draws = drawsOf(seed, 'kills', 'servers')
  const down: number[] = []
  let count = 0
  while (count < kills && performance.now() < endMs) {
    count++
    const item = 16 * count
    await pause(50 + draws.fraction(item) * 350)
    before(draws, item + 9)
    const up = servers.endpoints.map((_, i) => i).filter((i) => !down.includes(i))
    const victim = up[draws.integer(item + 1, up.length)] as number
    await servers.kill(victim)
    down.push(victim)
    after?.(draws, item + 2, count)
    if (down.length < 2 && draws.fraction(item + 6) >= 0.5) continue
    await pause(draws.fraction(item + 7) * 300)
    const back = down.shift() as number
    servers.start(back)
    // Mostly the server has recovered before the next one is killed. Now and then it may be hit while it recovers.
    if (draws.fraction(item + 8) < 0.8) await servers.healthy(back)
  }
  for (const i of down) servers.start(i)
  return count
}
