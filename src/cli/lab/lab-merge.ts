/** `skein lab merge`: summarises a campaign from the result files of several machines. */
import { EXIT, usage } from '../exit.ts'
import { createReportWriter } from './campaign-report.ts'
import { createReproducerWriter } from './save-reproducers.ts'
import { readResults } from './lab-results.ts'
import { printSummary, summaryOf } from './lab-summary.ts'
import { commandName } from '../command-name.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

/** Exits with 1 if a simulation run failed. The reported duration is the sum over all threads of all machines. */
export function labMerge(parsed: Parsed, output: Output): number {
  const [, ...files] = parsed.positionals
  if (files.length === 0)
    usage(`usage: ${commandName()} lab merge FILE…, with files that lab run --results has written`)
  const campaign = readResults(files)
  const out = parsed.text('out')
  const saveReproducer = createReproducerWriter(output, out, campaign.build)
  const summary = summaryOf(campaign, saveReproducer)
  if (output.json) output.object(summary)
  else printSummary(summary, output)
  createReportWriter(output, out, campaign.build).finish(campaign, saveReproducer)
  return campaign.failures.length > 0 ? EXIT.refused : EXIT.ok
}
