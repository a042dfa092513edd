/**
 * Scrapes simulated servers during a scenario, as Prometheus would, and evaluates the shipped alert rules on the
 * recording with promtool. All metrics are real, except those that need an operating system.
 */
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { protocolOf, MAX_SUPPORTED_LEVEL } from '../../src/platform/base/index.ts'
import { codecs, connectClient, type Client } from '../../src/client/index.ts'
import { httpGet } from '../../src/lab/http-get.ts'
import { createSimCluster, createSimulation, type SimCluster, type Simulation } from '../../src/lab/index.ts'
import { createLinks, type CreateLinks } from '../../src/replication/transport/index.ts'
import { askS3 } from '../../src/objects/placement-groups/sim-s3.testkit.ts'
import { contentOf } from '../../src/objects/placement-groups/sim-cluster.testkit.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'

export const RULES: string = fileURLToPath(new URL('../../../deploy/prometheus/skein.rules.yml', import.meta.url))

const INTERVAL_S = 30
const MINUTE_MS = 60_000
/** The last sample is repeated this many times, so that rules with a range or a `for` duration can fire. */
const AFTER_SAMPLES = 50

/** Each series has one value per scrape, undefined where it was absent. */
export type Recording = { readonly series: ReadonlyMap<string, (string | undefined)[]>; readonly samples: number }

export type Scene = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly client: Client
  readonly minutes: (count: number) => Promise<void>
  /** The names of the servers to scrape. */
  readonly targets: Set<string>
  /** Upgrades a server from the last release to this version, effective at its next start. */
  readonly upgrade: (name: string) => void
}

/** A transport that lacks the newest feature level. */
const releasedLinks: CreateLinks = (world, options, handlers) =>
  createLinks(world, { ...options, highestProtocol: protocolOf(MAX_SUPPORTED_LEVEL - 1) }, handlers)

export type Cast = {
  readonly servers: number
  /** The servers start at the last release. */
  readonly areOlder?: boolean
}

/** Runs the scenario under a light mixed load, and records the metrics. */
export async function record(
  { servers, areOlder = false }: Cast,
  scenario: (scene: Scene) => Promise<void>,
): Promise<Recording> {
  const simulation = createSimulation({ seed: 36, yieldMacrotask })
  const cluster = createSimCluster(simulation, servers, {
    tuning: { files: { inlineBytes: 1024, chunkBytes: 16_384, blockBytes: 1024 } },
    beginsAsOlder: areOlder,
  })
  const upgrades = new Map<string, (() => void) | undefined>()
  for (const server of areOlder ? cluster.servers : []) {
    upgrades.set(
      server.name,
      server.configure?.(() => ({ createLinks: releasedLinks })),
    )
    server.crash()
    server.start()
  }
  const series = new Map<string, (string | undefined)[]>()
  let samples = 0
  await simulation.runAsync(async () => {
    while (cluster.leader() === undefined || cluster.servers.some(({ up }) => !up)) await simulation.sleep(100)
    const operator = simulation.process('operator')
    const client = connectClient(operator.world, { endpoints: cluster.endpoints, timeoutMs: 10_000 })
    const targets = new Set(cluster.servers.map(({ name }) => name))
    const used = namesIn(readFileSync(RULES, 'utf8'))
    const scene = { isOver: false }
    const scrape = async (): Promise<void> => {
      const asked = cluster.servers.filter(({ name }) => targets.has(name))
      const note = (name: string, value: string): void => {
        const values = series.get(name) ?? []
        while (values.length < samples) values.push(undefined)
        series.set(name, values)
        values[samples] = value
      }
      await Promise.all(
        asked.map(async ({ name, address }) => {
          const text = await new Promise<string | undefined>((told) =>
            httpGet(operator.world, address, '/metrics', (reply) => told(reply?.body)),
          )
          const labels = `job="skein",instance="${name}"`
          note(`up{${labels}}`, text === undefined ? '0' : '1')
          for (const line of text?.split('\n') ?? []) {
            const [, metric = '', own, value = ''] = /^([a-z_]\w*)(?:\{(.*)\})? (\S+)$/i.exec(line) ?? []
            if (used.has(metric)) note(`${metric}{${labels}${own === undefined ? '' : `,${own}`}}`, value)
          }
        }),
      )
      samples++
    }
    const repeat = async (everyMs: number, act: () => Promise<unknown>): Promise<void> => {
      while (!scene.isOver) {
        await act().catch(() => undefined)
        await simulation.sleep(everyMs)
      }
    }
    await client.buckets.create('photos')
    await client.spaces.create('carts', { kind: 'available', replicas: 3 })
    const key = await client.accessKeys.create()
    const queue = client.queue('mails', codecs.text)
    const views = client.space('carts', { kind: 'available' }).counter('views')
    let count = 0
    const put = (): Promise<unknown> => {
      const { address = '' } = cluster.servers.find(({ up }) => up) ?? {}
      const path = `/photos/${count++}`
      return askS3(operator, address, key, { method: 'PUT', path, body: contentOf(40_000, count) })
    }
    const load = [
      repeat(5_000, () => client.put(`orders/${count % 100}`, 'x')),
      repeat(5_000, () => views.add(1)),
      repeat(20_000, put),
      repeat(20_000, async () => {
        await queue.push('mail')
        await (await queue.tryTake())?.complete()
      }),
    ]
    const scraping = repeat(INTERVAL_S * 1_000, scrape)
    await scenario({
      simulation,
      cluster,
      client,
      targets,
      minutes: (number) => simulation.sleep(number * MINUTE_MS),
      upgrade: (name) => upgrades.get(name)?.(),
    })
    scene.isOver = true
    await Promise.all([...load, scraping])
    client.close()
  })
  return { series, samples }
}

/** The metric names used in the rules, including histogram suffixes. */
const namesIn = (rules: string): ReadonlySet<string> =>
  new Set(rules.match(/\b(?:etcd|skein|grpc|process)_[a-z_]+/g) ?? [])

/**
 * Formats a series for promtool. A missing sample gets a staleness marker, as in Prometheus; otherwise the last value
 * would persist for five minutes.
 */
function valuesOf(recorded: readonly (string | undefined)[], samples: number): string {
  const values = Array.from({ length: samples }, (_, at) => recorded[at])
  const told = values.map((value, at) => value ?? (at > 0 && values[at - 1] !== undefined ? 'stale' : '_'))
  return [...told, `${values.at(-1) ?? '_'}x${AFTER_SAMPLES}`].join(' ')
}

/** The alerts that fire during the recording, each with its start time and labels. */
export async function firing({ series, samples }: Recording): Promise<readonly string[]> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-alerts-'))
  const file = join(directory, 'recorded.json')
  const lastS = (samples + AFTER_SAMPLES) * INTERVAL_S
  // One subquery over the whole range is much cheaper in promtool than one query per step.
  const began = `min_over_time(timestamp(ALERTS{alertstate="firing"})[${lastS}s:${INTERVAL_S}s])`
  const test = {
    interval: `${INTERVAL_S}s`,
    input_series: Array.from(series, ([name, values]) => ({ series: name, values: valuesOf(values, samples) })),
    promql_expr_test: [{ expr: began, eval_time: `${lastS}s`, exp_samples: [] }],
  }
  const group_eval_order = ['skein-recorded', 'skein-alerts']
  // JSON is valid YAML.
  writeFileSync(
    file,
    JSON.stringify({ rule_files: [RULES], evaluation_interval: `${INTERVAL_S}s`, group_eval_order, tests: [test] }),
  )
  try {
    await promisify(execFile)('promtool', ['test', 'rules', file], { maxBuffer: 2 ** 28 })
    return []
  } catch (error) {
    const { stdout = '', stderr = '' } = error as { readonly stdout?: string; readonly stderr?: string }
    // promtool prints each unexpected sample as `{alertname="…", …} 1.23E+03`.
    const found = Array.from(`${stdout}\n${stderr}`.matchAll(/\{(alertname="[^}]*)\} ([\d.E+]+)/g))
    // Any other promtool output means that the recording is invalid.
    if (found.length === 0) throw error
    return found.map(([, labels, atS]) => `after ${Number(atS) / 60} minutes: ${labels}`).toSorted()
  } finally {
    rmSync(directory, { recursive: true })
  }
}
