/** `skein queue show NAME ID`: one job's state, its steps on a timeline, and why it has failed. */
import { codecs, describeStep, notableChildren, notableSteps, stepAxis } from '../../client/index.ts'
import type { Client, StepStatus, StepSpan } from '../../client/index.ts'
import { formatDuration } from '../../ops/health/index.ts'
import { EXIT, refuse } from '../exit.ts'
import { flag, type OptionSpecs } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table, type Column } from '../table.ts'
import { jobJson, printFailure } from './queue-failure.ts'
import { cut, timeOf } from './queue-listings.ts'

const LISTED_STEPS = 50
/** The children of each map cost two reads. */
const LISTED_MAPS = 5
const BAR_WIDTH = 20

export const JOB_OPTIONS: OptionSpecs = {
  'all-steps': flag(`list all of a job’s steps, not only ${LISTED_STEPS} failed, unfinished or recent ones`),
}

const STEPS: readonly Column[] = [
  { title: 'STEP', leaveOut: 0 },
  { title: 'KIND', leaveOut: 4 },
  { title: 'STATE', leaveOut: 0 },
  { title: 'ATTEMPTS', leaveOut: 1, right: true },
  { title: 'STARTED', leaveOut: 3 },
  { title: 'DURATION', leaveOut: 0, right: true },
  { title: 'TIMELINE', leaveOut: 2 },
]

type JobSelection = { readonly queue: string; readonly id: string; readonly allSteps: boolean }

export async function showJob(client: Client, { queue, id, allSteps }: JobSelection, output: Output): Promise<number> {
  const job = await client.queue(queue, codecs.bytes).get(id)
  if (job === undefined) return refuse('not-found', `there is no job ${id}`, 'It may be completed or cancelled.')
  if (output.json) {
    output.object(jobJson(job))
    return EXIT.ok
  }
  const { parent, steps = [], omittedSteps } = job
  output.print(inOneLine(`${id} is ${job.state}`))
  if (parent !== undefined) output.print(inOneLine(`its parent is ${parent.id} in ${parent.queue}`))
  const listed = notableSteps(steps, allSteps ? Infinity : LISTED_STEPS)
  if (listed.length > 0) printSteps(output, listed, stepAxis(steps, Date.now()).spanOf)
  if (listed.length < steps.length) output.print(`${listed.length} of ${steps.length} steps: list all with --all-steps`)
  if (omittedSteps !== undefined) output.print(`${omittedSteps} more steps were not retained`)
  const maps = listed.filter(({ children }) => (children?.count ?? 0) > 0)
  for (const map of notableSteps(maps, LISTED_MAPS)) await printChildren(client, map, output)
  const retrying = steps.findLast(({ state }) => state === 'retrying')
  const failure = retrying?.failures.at(-1)
  if (failure !== undefined) printFailure(output, `the step ${retrying?.name}`, failure)
  if (job.state !== 'done' && job.failure !== undefined) printFailure(output, id, job.failure)
  return EXIT.ok
}

function printSteps(output: Output, steps: readonly StepStatus[], spanOf: (step: StepStatus) => StepSpan): void {
  const rows = steps.map((step) => {
    const { name, kind, state, attempts, startedMs } = step
    const span = spanOf(step)
    const duration = state === 'interrupted' ? '' : formatDuration(span.durationMs)
    const cells = [cut(name), kind, state, String(attempts), timeOf(startedMs), duration, barOf(span)]
    return { cells: cells.map((cell) => ({ text: inOneLine(cell) })) }
  })
  const [titles = '', ...lines] = table(output, STEPS, rows)
  output.print('')
  output.print(titles)
  for (const [i, step] of steps.entries()) {
    output.print(lines[i] ?? '')
    const description = describeStep(step, timeOf)
    if (description !== '') output.print(`  ${inOneLine(description)}`)
  }
}

/** Even the shortest step fills one cell. */
function barOf({ from, to }: StepSpan): string {
  const first = Math.min(BAR_WIDTH - 1, Math.floor(from * BAR_WIDTH))
  const cells = Math.max(1, Math.round(to * BAR_WIDTH) - first)
  return ('·'.repeat(first) + '█'.repeat(cells)).padEnd(BAR_WIDTH, '·')
}

async function printChildren(client: Client, { name, children }: StepStatus, output: Output): Promise<void> {
  if (children === undefined) return
  const { queue, prefix, count } = children
  output.print('')
  output.print(inOneLine(`the children of ${name} are in ${queue}, with the ids ${prefix}{0..${count - 1}}`))
  for (const { id, state, error } of await notableChildren(client, children))
    output.print(inOneLine(`  ${id} is ${state}${error === '' ? '' : `: ${error}`}`))
}
