/** Measures one section and sends its block to the parent. Arguments: effort, name and, optionally, another build. */
import { cpus } from 'node:os'
import { othersShare } from '../cpu-usage.ts'
import { markdownOf, type Block } from './page.ts'
import { ROUNDS, type Effort, type Section } from './section.ts'
import { SECTIONS } from './sections.ts'

const [effort, name, directory] = process.argv.slice(2) as [Effort, string, string?]
const { title, measure, beside } = SECTIONS.find((section) => section.name === name) as Section

// Exiting kills the servers, so they cannot outlive the parent either.
process.once('disconnect', () => process.exit(1))
const share = othersShare()
const result = directory === undefined ? await measure?.(effort) : await beside?.(directory, effort)
if (result === undefined) throw new Error(`the section ${name} cannot run this way`)
const block: Block = {
  name,
  peers: result.peers,
  rounds: ROUNDS[effort],
  othersPercent: Math.round(share() * 100),
  cpu: cpus()[0]?.model.trim() ?? 'unknown CPU',
  markdown: markdownOf(title, result),
}
process.send?.(block, () => process.exit(0))
