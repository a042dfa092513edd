/** Prints why a job has failed, for `skein queue show`. */
import type { JobFailure, JobQueue, JobStatus } from '../../client/index.ts'
import { text } from '../../platform/base/index.ts'
import { EXIT, refuse } from '../exit.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'

export async function showJob(jobs: JobQueue<Uint8Array>, id: string, output: Output): Promise<number> {
  const job = await jobs.get(id)
  if (job === undefined) return refuse('not-found', `there is no job ${id}`, 'It may be completed or cancelled.')
  if (output.json) {
    output.object(jobJson(job))
    return EXIT.ok
  }
  output.print(inOneLine(`${id} is ${job.state}`))
  if (job.state !== 'done' && job.failure !== undefined) printFailure(output, id, job.failure)
  return EXIT.ok
}

export function jobJson(job: JobStatus<Uint8Array>): object {
  const lease = job.state === 'active' ? job.lease.toString(16) : undefined
  return { ...job, value: job.value && text(job.value), lease }
}

/** One stack is usually enough: the jobs of a queue tend to fail alike. */
export function printLatestFailure(
  output: Output,
  jobs: readonly { readonly id: string; readonly failure?: JobFailure }[],
): void {
  const [latest] = jobs.toSorted((a, b) => (b.failure?.failedMs ?? 0) - (a.failure?.failedMs ?? 0))
  if (latest?.failure?.attempt !== undefined) printFailure(output, latest.id, latest.failure)
}

function printFailure(output: Output, id: string, failure: JobFailure): void {
  const { error, code, status, stack = '', cause, attempt, worker } = failure
  const trace = stack.includes(error) ? stack : `${error}\n${stack}`.trimEnd()
  const lines = [
    '',
    `${id} failed${attempt === undefined ? '' : ` in attempt ${attempt}`}${worker === undefined ? '' : ` on ${worker}`}:`,
    ...trace.split('\n').map((line) => `  ${line}`),
    ...(code === undefined ? [] : [`  code: ${code}`]),
    ...(status === undefined ? [] : [`  status: ${status}`]),
    ...(cause === undefined ? [] : [`  caused by: ${cause}`]),
  ]
  for (const line of lines) output.print(inOneLine(line))
}
