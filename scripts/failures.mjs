// A node:test reporter that prints each failure's error at once, in case the run is stopped, and the failures, their
// locations and the totals at the end of a long log.
import { relative } from 'node:path'
import { inspect } from 'node:util'
import { placeOf } from './place.mjs'

/** Lines of stderr to show for a test process that failed without a failing test. */
const LAST_LINES = 12

/** A test can throw an object without a prototype, which `String` refuses. */
const textOf = (thrown) => (typeof thrown === 'string' ? thrown : inspect(thrown))

/** How a test process exited. The runner itself only says 'test failed'. */
function endOf({ exitCode, signal }) {
  if (typeof signal === 'string') return `its process was ended by ${signal}`
  return typeof exitCode === 'number' ? `its process ended with exit code ${exitCode}` : ''
}

/** Locates a test defined through a helper by its name in a test file, or else by the failing stack frame. */
function whereOf({ name, file, line, details }) {
  const place = `${relative('', file ?? '?')}:${line ?? '?'}`
  if (!place.includes('.testkit.')) return place
  const [, failed] = /([^\s(]+\.test\.ts:\d+)/.exec(details?.error?.cause?.stack ?? '') ?? []
  return placeOf(name) ?? (failed === undefined ? place : relative('', failed.replace('file://', '')))
}

export default async function* failures(source) {
  const failed = []
  const counts = new Map()
  const stderr = new Map()
  // The runner reports errors from leaked async work only as diagnostics without a file, not as failures.
  const late = []
  for await (const { type, data } of source) {
    // Skip suites and files that failed only because of a subtest, which is reported itself.
    if (type === 'test:fail' && data.details?.error?.failureType !== 'subtestsFailed') {
      failed.push(data)
      const { error } = data.details ?? {}
      yield `error in ${data.name}: ${textOf(error?.cause?.stack ?? error?.cause ?? error?.message)}\n`
    }
    // The runner does not report a killed process if one of its tests had already failed, although the rest never ran.
    const { failureType, signal } = data?.details?.error ?? {}
    if (type === 'test:complete' && failureType === 'subtestsFailed' && typeof signal === 'string') failed.push(data)
    if (type === 'test:stderr') {
      const lines = [...(stderr.get(data.file) ?? []), ...data.message.split('\n').filter((line) => line !== '')]
      stderr.set(data.file, lines.slice(-LAST_LINES))
    }
    if (type !== 'test:diagnostic') continue
    if (data.message.includes('asynchronous activity after the test ended')) late.push(data.message)
    const [, name, count] = /^(pass|fail|cancelled|skipped) (\d+)$/.exec(data.message) ?? []
    if (name !== undefined) counts.set(name, Number(count))
  }
  yield '\n'
  for (const message of late) yield `left behind: ${message}\n`
  for (const test of failed) {
    const { name, file, details } = test
    const { cause, message } = details?.error ?? {}
    const [why] = textOf(cause?.message ?? cause ?? message ?? '').split('\n')
    const end = endOf(details?.error ?? {})
    const last = end === '' ? [] : (stderr.get(file ?? name) ?? [])
    for (const text of last) yield `stderr: ${text}\n`
    yield `failed: ${name} (${whereOf(test)}): ${why}${end === '' ? '' : `: ${end}`}\n`
  }
  const of = (name) => counts.get(name) ?? 0
  yield `${of('pass')} passed, ${of('fail') + of('cancelled')} failed, ${of('skipped')} skipped\n`
}
