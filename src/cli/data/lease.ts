/** `skein lease grant | revoke | keep-alive | timetolive | list`. Lease ids are hexadecimal, as in etcdctl. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { EXIT, usage } from '../exit.ts'
import { show } from './kv.ts'
import { leaseIdOf } from './lease-id.ts'
import { DATA_OPTIONS, withSpace } from '../client-session.ts'
import { durationMs } from '../duration.ts'
import { flag, option, type Parsed } from '../options.ts'
import type { Command } from '../command.ts'
import { noun, type Verb } from '../noun.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { listenForStop } from '../../ops/node/index.ts'

const connected =
  (act: (client: Client, word: string, parsed: Parsed, output: Output) => Promise<number>): Verb['run'] =>
  async ([word = ''], parsed, output) =>
    withSpace(parsed, async (client) => act(client, word, parsed, output))

export const LEASE_COMMAND: Command = noun({
  name: 'lease',
  group: 'coordination',
  summary: 'grant, renew, revoke or list leases',
  details: [
    'A key written with skein put --lease ID is deleted when the lease expires or is revoked. Ids are hexadecimal.',
  ],
  options: DATA_OPTIONS,
  examples: ['lease grant 60s', 'put worker/7 here --lease 58b2c0ffee01', 'lease keep-alive 58b2c0ffee01'],
  verbs: [
    {
      name: 'grant',
      summary: 'create a lease with a TTL',
      usage: 'DURATION',
      options: { id: option('ID', 'the lease id, in hexadecimal (default: chosen by the server)') },
      examples: ['grant 60s'],
      run: connected(async (client, ttl, parsed, output) => grant(client, secondsOf(ttl), parsed.text('id'), output)),
    },
    {
      name: 'revoke',
      summary: 'revoke a lease, and delete its keys',
      usage: 'ID',
      run: connected(async (client, id, _parsed, output) => revoke(client, leaseIdOf(id), output)),
    },
    {
      name: 'keep-alive',
      summary: 'renew a lease until Ctrl-C',
      usage: 'ID [--once]',
      options: { once: flag('renew it once') },
      run: connected(async (client, id, parsed, output) =>
        keepAlive(client, leaseIdOf(id), parsed.flag('once'), output),
      ),
    },
    {
      name: 'timetolive',
      summary: 'show a lease’s remaining time; exits with 2 if it does not exist',
      usage: 'ID [--keys]',
      options: { keys: flag('also print the attached keys') },
      run: connected(async (client, id, parsed, output) =>
        timeToLive(client, leaseIdOf(id), parsed.flag('keys'), output),
      ),
    },
    {
      name: 'list',
      summary: 'list the leases',
      usage: '',
      details: ['On a terminal and with --json, it names the client that holds each lease.'],
      run: connected(async (client, _word, _parsed, output) => list(client, output)),
    },
  ],
})

/** A bare number is in seconds, as in etcdctl. */
function secondsOf(word: string): number {
  const seconds = /^\d{1,15}$/.test(word) ? Number(word) : (durationMs(word) ?? NaN) / 1_000
  if (!Number.isSafeInteger(seconds))
    usage(`a lease’s TTL must be a whole number of seconds, such as 60s or 5m, not ${JSON.stringify(word)}`)
  return seconds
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
