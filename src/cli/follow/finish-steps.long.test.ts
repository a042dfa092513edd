/**
 * Crashes `skein follow finish`, its watchdog and both sides' servers at every step. Afterwards exactly one side must
 * accept writes: the etcd, or the cluster with all data.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { endAt, makeStoppable, type Victim } from './finish-steps.testkit.ts'

const CASES: Readonly<Record<string, readonly Victim[]>> = {
  'finish is killed, and its guard gives the writes back': ['finish'],
  'finish is killed before it hears the answer': ['finish'],
  'finish and its guard are killed, and the next follower gives the writes back': ['finish', 'guard'],
  'finish stands still': [],
  'the guard is killed': ['guard'],
  'the etcd is killed': ['etcd'],
  'the new cluster is killed': ['skein'],
}

for (const [name, victims] of Object.entries(CASES))
  test(`at each step ${name}`, async (t) => {
    const told: string[] = []
    // An open cluster no longer follows, so the next step needs a fresh pair.
    while (told.at(-1) !== 'undisturbed: open') {
      const simulation = createSimulation({ seed: 1, yieldMacrotask })
      await simulation.runAsync(async () => {
        const pair = await makeStoppable(simulation)
        for (let goesOn = true; goesOn;) {
          const { how, isOpen } = await endAt(simulation, pair, {
            at: told.length,
            victims,
            arrives: name.endsWith('answer'),
            stands: name.endsWith('still'),
          })
          told.push(`${how}${isOpen ? ': open' : ''}`)
          goesOn = !isOpen
        }
      })
    }
    t.diagnostic(told.join(', '))
    assert.ok(told.length > 20, `${told.length} steps`)
  })
