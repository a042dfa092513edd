/** Writes to all machines of a succession at once, and checks that their acknowledgements form one history. */
import { SkeinError } from '../../../platform/base/index.ts'
import { Halt } from './application.ts'
import type { Site, SiteMachine } from './site.ts'

const PAUSE_MS = 250
const TIMEOUT_MS = 3_000

function unlessFailed(error: unknown): 'failed' {
  if (!(error instanceof SkeinError)) throw error
  return 'failed'
}

/** The result ends the writes, and throws unless the machine that serves has all that were acknowledged. */
export function writeToRivals(site: Site, machines: readonly SiteMachine[]): (survivor: SiteMachine) => Promise<void> {
  const { simulation } = site
  const acknowledged: string[] = []
  let problem: string | undefined
  let isOver = false
  const write = async (machine: SiteMachine): Promise<void> => {
    const client = site.connect(machine, TIMEOUT_MS)
    for (; ; await simulation.sleep(PAUSE_MS)) {
      if (isOver) break
      if (machine.running === undefined) continue
      const [earlier, key] = [acknowledged.at(-1), `rival/${machine.process.name}/${simulation.nowMs}`]
      if ((await client.put(key, '').catch(unlessFailed)) === 'failed') continue
      acknowledged.push(key)
      if (earlier !== undefined && (await client.get(earlier).catch(unlessFailed)) === undefined)
        problem ??= `one-acknowledges: ${key} was acknowledged after ${earlier}, by a machine that lacks that`
    }
    client.close()
  }
  const writers = Promise.all(machines.map(write))
  return async (survivor) => {
    isOver = true
    await writers
    if (problem !== undefined) throw new Halt(problem)
    const client = site.connect(survivor)
    for (const key of acknowledged)
      if ((await client.get(key)) === undefined) throw new Halt(`acknowledged-is-kept: ${key} is lost`)
    client.close()
  }
}
