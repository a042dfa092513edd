/** Measures one section and sends its block to the parent. Arguments: the effort, then a name or `beside DIRECTORY`. */
import { othersShare } from '../cpu-usage.ts'
import { compareBuilds, keys } from './keys.ts'
import type { Block } from './page.ts'
import { markdownOf } from './page.ts'
import type { Effort, Section } from './section.ts'
import { SECTIONS } from './sections.ts'

const [effort, name, directory] = process.argv.slice(2) as [Effort, string, string]
const beside: Section = { name: 'beside', title: keys.title, measure: async () => compareBuilds(directory, effort) }
const { title, measure } = SECTIONS.find((section) => section.name === name) ?? beside

// Exiting kills the servers, so they cannot outlive the parent either.
process.once('disconnect', () => process.exit(1))
const share = othersShare()
const result = await measure(effort)
const block: Block = {
  name,
  peers: result.peers,
  othersPercent: Math.round(share() * 100),
  markdown: markdownOf(title, result),
}
process.send?.(block, () => process.exit(0))
