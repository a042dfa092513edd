/** Runs `skein lab check FILE --model MODEL` once, and reports its time and memory to the parent process. */
import { runCommandLine } from '../src/cli/index.ts'
import type { CheckOutcome } from './lab-check.ts'

const [file = '', model = ''] = process.argv.slice(2)
const lines: string[] = []
const began = performance.now()
const code = await runCommandLine(['lab', 'check', file, '--model', model], (json) => ({
  json,
  colour: false,
  terminal: false,
  columns: undefined,
  print: (line) => void lines.push(line),
  raw: () => undefined,
  object: () => undefined,
  progress: (line) => void lines.push(line),
}))
const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage()
const said = (lines[0] ?? '').split('  ')[0] ?? ''
const checked: CheckOutcome = {
  code,
  said,
  wallMs: performance.now() - began,
  cpuMs: (userCPUTime + systemCPUTime) / 1_000,
  peakKib: maxRSS,
}
process.send?.(checked, () => process.disconnect())
