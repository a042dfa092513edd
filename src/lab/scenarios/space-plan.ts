/** Generates cases for scenarios with spaces: adds faults that move replicas, and setup time on slow networks. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { Fault } from '../faults/fault.ts'
import { drawTopology } from '../topologies.ts'
import type { Case, Scenario, Workload } from '../scenario.ts'
import { drawSpaceFaults } from './space-faults.ts'

/** Extra fault-free time on non-LAN topologies, where raising the feature level and creating spaces is slow. */
const FAR_MS: number = 5_000

const later = (fault: Fault, byMs: number): Fault => ({
  ...fault,
  atMs: fault.atMs + byMs,
  ...(fault.untilMs !== undefined && { untilMs: fault.untilMs + byMs }),
})

export function drawWithSpaces(drawn: Pick<Scenario, 'draw'>, seed: number, changes: Partial<Workload>): Case {
  const planet = drawTopology(seed)
  // Replace the Earth-Mars topology with a LAN: creating a space needs every server's feature level, which would take
  // minutes.
  const given = drawn.draw(seed, { planet: planet === 'mars' ? 'lan' : planet, ...changes })
  const { servers, durationMs } = given.workload
  const plan = [...given.plan, ...drawSpaceFaults(seed, servers, durationMs)].sort((a, b) => a.atMs - b.atMs)
  return given.workload.planet === 'lan' ? { ...given, plan } : withQuietStart({ ...given, plan }, FAR_MS)
}

/** Lengthens a case by a fault-free start. */
export function withQuietStart({ seed, plan, workload }: Case, quietMs: number): Case {
  const longer = { ...workload, durationMs: workload.durationMs + quietMs }
  return { seed, plan: plan.map((fault) => later(fault, quietMs)), workload: longer }
}

const RETRY_MS = 100

/**
 * Creates a space, retrying through early faults. It fails until every server has been heard from, and an attempt with
 * an unknown outcome may have succeeded.
 */
export async function createSpaceWithRetries(
  client: Client,
  name: string,
  options: Parameters<Client['spaces']['create']>[1],
  sleep: (ms: number) => Promise<void>,
): Promise<void> {
  for (;;) {
    try {
      await client.spaces.create(name, options)
      return
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      if (error.code === 'space-exists') return
      await sleep(RETRY_MS)
    }
  }
}
