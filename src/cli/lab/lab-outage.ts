/** `skein lab outage`: simulates the fault pattern of a well-known outage, and prints what Skein's clients saw. */
import { type Outage, OUTAGES } from '../../lab/index.ts'
import { EXIT, usage } from '../exit.ts'
import { rerun } from './rerun.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'
import { paint, type Output } from '../output.ts'
import { wrap } from '../wrap.ts'

const DEFAULT_SEED = 1

export const LAB_OUTAGE_OPTIONS: OptionSpecs = {
  seed: option('SEED', `seed for delays and the timing of writes (default ${DEFAULT_SEED})`),
}

export const OUTAGE_NAMES: string = OUTAGES.map(({ name }) => name).join(', ')

const WIDTH = 100
const SHOWN_PROBLEMS = 5

/** Exits with 1 if the simulated outage exposes a bug in Skein, such as a lost write. */
export async function labOutage(parsed: Parsed, output: Output): Promise<number> {
  const [, name, ...rest] = parsed.positionals
  const outage = OUTAGES.find((candidate) => candidate.name === name)
  if (outage === undefined || rest.length > 0)
    return usage(
      `${name === undefined || outage !== undefined ? '' : `there is no outage ${JSON.stringify(name)}; `}name one outage: ${OUTAGE_NAMES}`,
    )
  const seed = parsed.number('seed', 0, Number.MAX_SAFE_INTEGER) ?? DEFAULT_SEED
  const { plan, workload, ...description } = outage
  if (!output.json) printOutage(outage, output)
  const { run, problems } = await rerun({ scenario: 'outages', given: { seed, plan, workload } }, {}, parsed, output)
  const observations = run?.tally
  if (output.json) output.object({ ...description, seed, seen: observations, problems })
  else {
    output.print('')
    output.print(paint(output, 'bold', `What clients of Skein saw in this run, with seed ${seed}`))
    if (observations !== undefined) for (const line of observationLines(observations)) output.print(`  ${line}`)
    for (const problem of problems.slice(0, SHOWN_PROBLEMS)) output.print(paint(output, 'red', `  ${problem}`))
  }
  return problems.length > 0 ? EXIT.refused : EXIT.ok
}

function printOutage({ title, happened, source, played, notPlayed }: Outage, output: Output): void {
  output.print(paint(output, 'bold', title))
  const parts = { 'What happened': happened, 'What is simulated': played, 'What is not simulated': notPlayed }
  for (const [heading, text] of Object.entries(parts)) {
    output.print('')
    output.print(paint(output, 'bold', heading))
    for (const line of wrap(text, WIDTH)) output.print(`  ${line}`)
    if (text === happened) output.print(`  Source: ${source}`)
  }
}

function observationLines(observations: Readonly<Record<string, number>>): readonly string[] {
  const {
    usualMs = 0,
    longestMs = 0,
    refused = 0,
    unknown = 0,
    acknowledged = 0,
    lost = 0,
    leaderChanges = 0,
  } = observations
  const rows: readonly (readonly [string, string])[] = [
    ['maximum write latency', `${longestMs} ms; before the fault ${usualMs} ms`],
    ['refused writes', `${refused} of ${acknowledged + refused + unknown}`],
    ['writes with an unknown outcome', String(unknown)],
    ['acknowledged writes that were lost', `${lost} of ${acknowledged}`],
    ['leader changes', String(leaderChanges)],
  ]
  return rows.map(([what, count]) => `${what.padEnd(36)}${count}`)
}
