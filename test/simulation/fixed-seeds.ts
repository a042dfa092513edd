/** `npm run test:seeds` runs CI's seeds. It exits with 1 if one fails, or if they do not reach every goal. */
import { availableParallelism } from 'node:os'
import { type LabThread, openLabThread, RUN_LIMIT_MS } from '../../src/cli/lab/lab-thread.ts'
import { candidateSeeds, coveringSeeds, GOALS, reachedGoals, type Seed } from './seed-coverage.ts'

/** Faults can keep a drawn operator from taking effect, so each goal gets this many seeds. */
const ROUNDS = 4
const VERIFY_EVERY = 10

const unreached = new Set(GOALS)
const unused = new Set(candidateSeeds())
const counts = { passed: 0, failed: 0 }

async function run(thread: LabThread, id: number, chosen: Seed): Promise<void> {
  unused.delete(chosen)
  const job = { id, scenario: chosen.scenario, seed: chosen.drawn.seed, verify: id % VERIFY_EVERY === 0 }
  const { problems, overlaps = [], wallMs = 0 } = await thread.run(job, RUN_LIMIT_MS)
  for (const goal of reachedGoals(chosen, overlaps)) unreached.delete(goal)
  const verdict = problems.length === 0 ? 'passed' : 'failed'
  counts[verdict]++
  console.log(`${verdict}: skein lab run --scenario ${job.scenario} --seed ${job.seed} --seeds 1 (${wallMs} ms)`)
  for (const problem of problems) console.log(`  ${problem}`)
}

const threads = Array.from({ length: availableParallelism() }, () => openLabThread())
for (let round = 0; round < ROUNDS; round++) {
  // The threads share one iterator, so each seed runs once.
  const pending = coveringSeeds([...unused], unreached).entries()
  await Promise.all(
    threads.map(async (thread) => {
      for (const [id, seed] of pending) await run(thread, id, seed)
    }),
  )
}
for (const thread of threads) thread.close()

for (const goal of unreached) console.log(`failed: no seed reached ${goal}`)
const failed = counts.failed + unreached.size
console.log(`seeds: ${counts.passed} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1
