/** Hints that name the options of `Skein.start`. Those of the servers name command-line flags. */
import { FAILURES, type Failure, type FailureCode } from '../../platform/base/index.ts'
import type { ServerEvent } from '../../cluster/member/index.ts'

const REPLACE = 'start it on an empty directory with `replaceLostDisk: true`.'

const IN_USE = 'Stop that process first, or use `Skein.open` in both, which lets processes share a `dataDirectory`.'

const LIBRARY_HINTS: Partial<Readonly<Record<FailureCode, string>>> = {
  'address-in-use': 'Stop it, or choose another port in the option `listen`.',
  'insecure-address': 'Listen on loopback, give the option `tls`, or `insecure: true` if the network is trusted.',
  'data-mismatch':
    'Give the `dataDirectory` of this server, and the `name` and `clusterToken` that it was created with.',
  'wrong-cluster': 'Check the options `join`, `cluster` and `clusterToken`.',
  'authentication-failed': 'Give every server the same `clusterKey`.',
  'member-removed': 'To use the server again, start it on an empty directory with the option `join`.',
}

export function withLibraryHint(error: Failure): Failure {
  return { ...error, hint: hintOf(error) }
}

function hintOf({ code, hint, details }: Failure): string {
  // An archive's refusals share these codes, and already name the library's options.
  if (details?.['isArchive'] === true) return hint
  if (code === 'data-in-use' && details?.['isThisProcess'] === true)
    return 'This process already runs the server of that `dataDirectory`. If a framework evaluates the module again, use `Skein.open`, and restart once.'
  if (code === 'data-in-use') return IN_USE
  const isBlank = details?.['isBlank'] === true
  if (code === 'invalid-request' && isBlank)
    return 'Choose another `name`, or replace that member with `replaceLostDisk: true`.'
  if (details?.['join'] !== undefined)
    return hint.replace(/--join (\S+) in place of --cluster/, "`join: ['$1']` in place of `cluster`")
  if (details?.['isOutdated'] === true) return hint.replace(/give its place .*/, REPLACE)
  if (code === 'wrong-instance' && details?.['by'] === 'us')
    return `That server has lost its disk. Start it on its old directory, or ${REPLACE}`
  if (code === 'wrong-instance') {
    const remedy = isBlank ? 'start it with `replaceLostDisk: true`.' : REPLACE
    return `If the old directory still exists, give it as \`dataDirectory\`. Otherwise ${remedy} If most servers have lost their disks, restore a backup.`
  }
  const specific = hint === FAILURES[code].hint ? LIBRARY_HINTS[code] : undefined
  return specific ?? hint.replace(/replace the server: .*? --join\./, REPLACE)
}

export function withLibraryWording(event: ServerEvent): ServerEvent {
  if (event.type === 'warning')
    return { ...event, message: event.message.replace('with --join', 'with the option join:') }
  if (event.type === 'peer-refused' || event.type === 'removed')
    return { ...event, reason: withLibraryHint(event.reason) }
  return event
}
