/** `skein lease grant | revoke | keep-alive | timetolive | list`. Lease ids are hexadecimal, as in etcdctl. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { show } from './kv.ts'
import { leaseIdOf } from './lease-id.ts'
import { commandName } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { listenForStop } from '../../ops/node/index.ts'

export const LEASE_OPTIONS: OptionSpecs = {
  id: option('ID', 'grant: the lease id, in hexadecimal (default: chosen by the server)'),
  keys: flag('timetolive: also print the attached keys'),
  once: flag('keep-alive: renew once instead of until Ctrl-C'),
}

const FORMS = 'grant SECONDS | revoke ID | keep-alive ID | timetolive ID | list'

export async function lease(client: Client, parsed: Parsed, output: Output): Promise<number> {
  const [action, word, ...rest] = parsed.positionals
  const isList = action === 'list'
  if (rest.length > 0 || (word === undefined) !== isList) usage(howTo())
  switch (action) {
    case 'grant':
      return grant(client, secondsOf(word ?? ''), parsed.text('id'), output)
    case 'revoke':
      return revoke(client, leaseIdOf(word ?? ''), output)
    case 'keep-alive':
      return keepAlive(client, leaseIdOf(word ?? ''), parsed.flag('once'), output)
    case 'timetolive':
      return timeToLive(client, leaseIdOf(word ?? ''), parsed.flag('keys'), output)
    case 'list':
      return list(client, output)
    case undefined:
    default:
      return usage(howTo())
  }
}

function howTo(): string {
  return `usage: ${commandName()} lease ${FORMS}`
}

function secondsOf(word: string): number {
  if (!/^\d{1,15}$/.test(word)) usage(`a lease’s TTL must be a whole number of seconds, not ${JSON.stringify(word)}`)
  return Number(word)
}

function formatLeaseId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0')
}

async function grant(client: Client, seconds: number, id: string | undefined, output: Output): Promise<number> {
  const granted = await client.grantLease(seconds, {
    keepAlive: false,
    ...(id !== undefined && { id: leaseIdOf(id) }),
  })
  if (output.json) output.object({ id: formatLeaseId(granted.id), ttlSeconds: granted.ttlSeconds })
  else output.print(`lease ${formatLeaseId(granted.id)} granted with TTL(${granted.ttlSeconds}s)`)
  return EXIT.ok
}

async function revoke(client: Client, id: bigint, output: Output): Promise<number> {
  await client.revokeLease(id)
  if (output.json) output.object({ id: formatLeaseId(id), revoked: true })
  else output.print(`lease ${formatLeaseId(id)} revoked`)
  return EXIT.ok
}

async function keepAlive(client: Client, id: bigint, isOnce: boolean, output: Output): Promise<number> {
  const report = (ttlSeconds: number): void => {
    if (output.json) output.object({ id: formatLeaseId(id), ttlSeconds })
    else output.print(`lease ${formatLeaseId(id)} keepalived with TTL(${ttlSeconds})`)
  }
  report(await client.renewLease(id))
  if (isOnce) return EXIT.ok
  const adopted = await client.adoptLease(id)
  const signals = listenForStop()
  try {
    output.progress('skein: the lease is kept alive until Ctrl-C')
    const lost = new Promise<'lost'>((resolve) => {
      adopted.signal.addEventListener('abort', () => resolve('lost'))
      if (adopted.signal.aborted) resolve('lost')
    })
    if ((await Promise.race([lost, signals.requested])) !== 'lost') return EXIT.ok
    if (adopted.signal.reason instanceof SkeinError) throw adopted.signal.reason
    return EXIT.refused
  } finally {
    signals.release()
  }
}

async function timeToLive(client: Client, id: bigint, keys: boolean, output: Output): Promise<number> {
  const times = await client.leaseTimeToLive(id, { keys })
  if (output.json) {
    output.object({
      id: formatLeaseId(id),
      ttlSeconds: times?.ttlSeconds ?? -1,
      ...(times && { grantedSeconds: times.grantedSeconds }),
      ...(times?.name !== undefined && { holder: times.name }),
      ...(keys && times && { keys: times.keys.map((key) => show(key, output)) }),
    })
  } else if (times === undefined) output.print(`lease ${formatLeaseId(id)} already expired`)
  else {
    const attached = keys ? `, attached keys(${times.keys.map((key) => show(key, output)).join(' ')})` : ''
    output.print(
      `lease ${formatLeaseId(id)} granted with TTL(${times.grantedSeconds}s), remaining(${times.ttlSeconds}s)${attached}`,
    )
  }
  return times === undefined ? EXIT.notFound : EXIT.ok
}

async function list(client: Client, output: Output): Promise<number> {
  const holders = await client.leaseHolders()
  const ids = [...holders.keys()]
  if (output.json) {
    const holderNames = [...holders].flatMap(([id, name]) =>
      name === undefined ? [] : [[formatLeaseId(id), name] as const],
    )
    output.object({
      leases: ids.map(formatLeaseId),
      ...(holderNames.length > 0 && { holders: Object.fromEntries(holderNames) }),
    })
    return EXIT.ok
  }
  output.print(`found ${ids.length} leases`)
  for (const [id, name] of holders) {
    // Print lease holders' names only on a terminal: piped output has only lease ids, like etcdctl's.
    output.print(name !== undefined && output.terminal ? `${formatLeaseId(id)}  ${inOneLine(name)}` : formatLeaseId(id))
  }
  return EXIT.ok
}
