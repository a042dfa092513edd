/**
 * Notary scenario: a notary signs a Merkle tree of a space's changes through full disks, kills, power losses and server
 * faults. It must always restart, never publish two roots for one tree size, and end up signing exactly the space's
 * changes.
 */
import type { Stage } from '../run-case.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import type { Scenario } from '../scenario.ts'
import { type ScenarioTemplate, scenarioFrom, type OperationContext } from './scenario-template.ts'
import { checkSigned, createNotary, runNotary, type SimNotary } from './sim-notary.ts'

const KEYS = 5
const DELETED = 0.15
/** Maximum durations of the alternating phases in which the notary's disk has free space and is full. */
const FREE_SPACE_MS = 1_500
const FULL_MS = 2_500
const MAX_FREE_BYTES = 2_048
const COPYING = 0.3

type State = { readonly notary: SimNotary; full: number }

export async function writeAuditEntry({ client, id, fraction, integer }: OperationContext): Promise<void> {
  const key = `notary/${integer(0, KEYS)}`
  if (fraction(1) < DELETED) await client.deleteRange({ prefix: key })
  else await client.put(key, id)
}

async function fillNowAndThen(state: State): Promise<void> {
  const { simulation, seed } = state.notary.stage
  const { disk } = simulation.process('notary')
  const draws = drawsOf(seed, 'notary', 'disk')
  for (let item = 0; !state.notary.isSpared; item += 4) {
    await simulation.sleep(draws.fraction(item) * FREE_SPACE_MS)
    const spareBytes = Math.floor(draws.fraction(item + 1) ** 4 * MAX_FREE_BYTES)
    const copiesOnWrite = draws.fraction(item + 2) < COPYING
    const end = disk.impair({ capacityBytes: disk.usedBytes + spareBytes, copiesOnWrite })
    await simulation.sleep(draws.fraction(item + 3) * FULL_MS)
    end()
    if (disk.fullAtMs > 0) state.full++
  }
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'notary',
  summary: 'a notary whose disk sometimes fills up is killed repeatedly, and signs exactly what was written',
  begin: (stage) => ({ notary: createNotary(stage), full: 0 }),
  async prepare(_client, state) {
    void runNotary(state.notary)
    void fillNowAndThen(state)
  },
  act: writeAuditEntry,
  settle: async (client, { notary }) => void notary.problems.push(...(await checkSigned(notary, client))),
  check: ({ notary }) => notary.problems,
  tally: ({ notary, full }) => ({ signed: notary.tree.signed, lives: notary.kills, full }),
}

export const NOTARY: Scenario = scenarioFrom(TEMPLATE)
