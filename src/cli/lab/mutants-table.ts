/** The Markdown table of `skein lab mutants --table`: which check killed each mutant, and after how many seeds. */
import type { Mutant } from './mutants.ts'

/** The fields of `skein lab mutants --json` that the table needs, for one mutant. */
type MutantResult = {
  readonly name: string
  readonly found: boolean
  readonly seeds: number
  readonly check?: string | undefined
}

const NOT_RUN = 'not run'

/** Builds the table from the output `lines` of `skein lab mutants --json`. A mutant's last result wins. */
export function mutantsTable(mutants: readonly Mutant[], lines: readonly string[]): string {
  const results = lines.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line) as MutantResult)
  return tableOf(mutants, resultsBy(mutants, results))
}

function resultsBy(mutants: readonly Mutant[], results: readonly MutantResult[]): ReadonlyMap<string, string> {
  const isTested = new Set(mutants.filter(({ test }) => test !== undefined).map(({ name }) => name))
  return new Map(
    results.map((result) => [result.name, isTested.has(result.name) ? testOutcomeOf(result) : seedOutcomeOf(result)]),
  )
}

/** `results` maps each mutant's name to its cell in the table's “found after” column. */
function tableOf(mutants: readonly Mutant[], results: ReadonlyMap<string, string>): string {
  const resultOf = ({ name }: Mutant): string => results.get(name) ?? NOT_RUN
  const rows = mutants.map(
    (mutant) => `${beginningOf(mutant)}${resultOf(mutant)} | ${mutant.test === undefined ? `${mutant.seeds} ` : ''}|`,
  )
  const found = mutants.filter((mutant) => /^(?:\d+ seeds?|at once)$/.test(resultOf(mutant)))
  const byTest = found.filter(({ test }) => test !== undefined).length
  return [
    '| mutant | what is wrong | scenario or test | check | found after | must be within |',
    '| --- | --- | --- | --- | --- | --- |',
    ...rows,
    '',
    `Of ${mutants.length} mutants ${found.length} are found by what is named for them: ${found.length - byTest} by campaigns, ${byTest} by tests.`,
  ].join('\n')
}

/** Formats the first four cells of a mutant's table row: name, bug, scenario or test file, and expected check. */
function beginningOf(mutant: Mutant): string {
  const { name, bug } = mutant
  const sought =
    mutant.test === undefined
      ? `${mutant.scenario} | \`${mutant.check}\``
      : `\`${mutant.test.file}\` | “${mutant.test.name}”`
  return `| \`${name}\` | ${bug} | ${sought} | `
}

function testOutcomeOf({ found }: MutantResult): string {
  return found ? 'at once' : 'not found'
}

function seedOutcomeOf({ found, seeds, check }: MutantResult): string {
  const count = `${seeds} ${seeds === 1 ? 'seed' : 'seeds'}`
  if (found) return count
  return check === undefined ? `not within ${count}` : `${count}, by \`${check}\``
}
