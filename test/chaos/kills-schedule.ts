/**
 * Kills servers with SIGKILL at random times and restarts them. At most two are down at once, not counting servers that
 * are still recovering.
 */
import { drawsOf, type Draws } from '../../src/lab/index.ts'
import { pause, type ServerProcesses } from '../support/processes.testkit.ts'

export type KillSchedule = {
  readonly kills: number
  readonly seed: number
  /** No server is killed after this time. */
  readonly longestMs?: number
  /** Hook before each kill. It may use the random draws from `item` on. */
  readonly before: (draws: Draws, item: number) => void
  /** Hook after each kill. `count` is the number of kills so far. */
  readonly after?: (draws: Draws, item: number, count: number) => void
}

/** Returns the number of kills. All servers are restarted by then, but may still be recovering. */
export async function killRepeatedly(servers: ServerProcesses, turns: KillSchedule): Promise<number> {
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
    // Usually wait for recovery before the next kill, so that a server is only sometimes killed while recovering.
    if (draws.fraction(item + 8) < 0.8) await servers.healthy(back)
  }
  for (const i of down) servers.start(i)
  return count
}
