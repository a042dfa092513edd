/** Prints why a job has failed, for `skein queue show`. */
import type { JobFailure, JobStatus } from '../../client/index.ts'
import { text } from '../../platform/base/index.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'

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

export function printFailure(output: Output, subject: string, failure: JobFailure): void {
  const { error, code, status, stack = '', cause, attempt, worker } = failure
  const trace = stack.includes(error) ? stack : `${error}\n${stack}`.trimEnd()
  const lines = [
    '',
    `${subject} failed${attempt === undefined ? '' : ` in attempt ${attempt}`}${worker === undefined ? '' : ` on ${worker}`}:`,
    ...trace.split('\n').map((line) => `  ${line}`),
    ...(code === undefined ? [] : [`  code: ${code}`]),
    ...(status === undefined ? [] : [`  status: ${status}`]),
    ...(cause === undefined ? [] : [`  caused by: ${cause}`]),
  ]
  for (const line of lines) output.print(inOneLine(line))
}
