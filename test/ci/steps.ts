/** Runs test steps in order, and reports how long each took. */

export type Step = { readonly name: string; readonly run: () => boolean | Promise<boolean> }

/** Returns whether all passed. A failure does not stop later steps, so one run reports everything. */
export async function runSteps(steps: readonly Step[]): Promise<boolean> {
  const summary: string[] = []
  let allPassed = true
  for (const { name, run } of steps) {
    console.log(`step: ${name}`)
    const beganMs = performance.now()
    const passed = await run()
    summary.push(`${name}: ${passed ? 'passed' : 'FAILED'} in ${Math.round((performance.now() - beganMs) / 1000)} s`)
    allPassed &&= passed
  }
  for (const line of summary) console.log(line)
  return allPassed
}
