/**
 * `npm run bench -- growth [RECORDS]`: one instance loads and migrates an indexed table, and then two others join it. The
 * reference is the same store with a compacted log, whose newcomers can only install a snapshot.
 */
import assert from 'node:assert/strict'
import { fork, type ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { Skein, type Client } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { adopt, killProcess, makeDirectory } from '../cleanup.ts'
import { pause } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import { CHECKPOINT_WAIT_MS, shown } from '../performance/section.ts'
import type { NewcomerReport } from './newcomer.ts'

type Invoice = { customer: string; status: string; total: number; note: string; month?: string }
type Site = { readonly directory: string; readonly addresses: readonly string[]; readonly clusterKey: Uint8Array }
type Growth = { readonly seconds: number; readonly cpuSeconds: number }

const LOAD_BATCH = 1_000
/** A newcomer may spend this many times the CPU time of installing a snapshot. */
const AIM = 2
const SLOW = { timeoutMs: 900_000 } as const
/** Each put is one entry, and the log is compacted only as entries are applied. */
const COMPACTING = { tuning: { keepEntries: 8 }, puts: 32 } as const

const invoicesOf = (client: Client) =>
  client.table<Invoice>('invoices', { indexes: [['customer'], ['status', 'total']] })

export async function benchGrowth(records: number): Promise<void> {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const site = { directory: makeDirectory('skein-bench-'), addresses, clusterKey: new Uint8Array(randomBytes(32)) }
  const reference = { ...site, directory: makeDirectory('skein-bench-') }
  await load(site, records)
  cpSync(site.directory, reference.directory, { recursive: true })
  const [grown, installed] = [await grow(site, records, false), await grow(reference, records, true)]
  const row = (name: string, { seconds, cpuSeconds }: Growth): string[] => [name, shown(seconds), shown(cpuSeconds)]
  const head = [`${records} records`, 'seconds until ready', 'CPU seconds of a newcomer']
  console.log(tableOf([head, row('growth', grown), row('with a compacted log', installed)]))
  const ratio = grown.cpuSeconds / installed.cpuSeconds
  console.log(`CPU time as a ratio to installing a snapshot: ${shown(ratio)}; the aim is at most ${AIM}`)
  if (ratio > AIM) process.exitCode = 1
}

function optionsOf({ directory, addresses, clusterKey }: Site, place: number) {
  const name = `S${place + 1}`
  return { name, listen: addresses[place] as string, dataDirectory: join(directory, name), clusterKey }
}

async function load(site: Site, records: number): Promise<void> {
  await using server = await Skein.start(optionsOf(site, 0))
  const invoices = invoicesOf(server.client)
  const invoiceOf = (n: number): Invoice => ({
    customer: `customer ${n % 5_000}`,
    status: n % 3 === 0 ? 'open' : 'paid',
    total: (n * 7_919) % 100_000,
    note: `the invoice with the number ${n}`,
  })
  for (let at = 0; at < records; at += LOAD_BATCH)
    await invoices.insertMany(
      Array.from({ length: Math.min(LOAD_BATCH, records - at) }, (_, i) => invoiceOf(at + i)),
      SLOW,
    )
  const up = (old: Invoice): Invoice => ({ ...old, month: old.month ?? '2027-01' })
  await server.client
    .table<Invoice>('invoices', { migrations: [{ name: 'add-month', fields: ['month'], up }] })
    .migrated()
  assert.equal(await invoices.where({ month: '2027-01' }).count(SLOW), records)
}

async function grow(site: Site, records: number, isCompacted: boolean): Promise<Growth> {
  const tuning = isCompacted ? COMPACTING.tuning : {}
  await using first = await Skein.start({ ...optionsOf(site, 0), join: site.addresses, tuning })
  for (let put = 0; put < COMPACTING.puts; put++) await first.client.put('tick', `${put}`, SLOW)
  await pause(CHECKPOINT_WAIT_MS)
  const startMs = performance.now()
  const newcomers = [1, 2].map((place) => {
    const child = adopt(fork(new URL('newcomer.js', import.meta.url), { serialization: 'advanced' }))
    child.send({ ...optionsOf(site, place), join: site.addresses })
    return child
  })
  try {
    const reports = await Promise.all(newcomers.map(reportOf))
    for (const { keys } of reports) assert.ok(keys >= records, `a newcomer has ${keys} keys`)
    return {
      seconds: (performance.now() - startMs) / 1_000,
      cpuSeconds: Math.max(...reports.map(({ cpuMs }) => cpuMs)) / 1_000,
    }
  } finally {
    await Promise.all(newcomers.map(killProcess))
  }
}

const reportOf = async (child: ChildProcess): Promise<NewcomerReport> =>
  new Promise((resolve, reject) => {
    child.once('message', resolve)
    child.once('exit', () => reject(new Error('a newcomer exited before it was ready')))
  })
