/**
 * Records what Prometheus would, while simulated servers go through a story in virtual time, and lets promtool judge
 * the recording by the shipped rules. The metrics are those of real servers, but for the ones that only an operating
 * system knows.
 */
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { protocolOf, RELEASED } from '../../src/platform/base/index.ts'
import type { Client } from '../../src/client/index.ts'
import { codecs, connectClient } from '../../src/client/index.ts'
import { askHttp } from '../../src/lab/ask-http.ts'
import type { SimCluster, Simulation } from '../../src/lab/index.ts'
import { createSimCluster, createSimulation } from '../../src/lab/index.ts'
import type { CreateLinks } from '../../src/replication/transport/index.ts'
import { createLinks } from '../../src/replication/transport/index.ts'
import { askS3 } from '../../src/objects/placement-groups/sim-s3.testkit.ts'
import { contentOf } from '../../src/objects/placement-groups/story.testkit.ts'
import { yieldMacrotask } from '../../src/platform/world/node/index.ts'

export const RULES: string = fileURLToPath(new URL('../../../deploy/prometheus/skein.rules.yml', import.meta.url))

const INTERVAL_S = 30
const MINUTE_MS = 60_000
/**
 * What the servers said last is repeated for so long, without playing it. Some rules count what has happened in this
 * time, and others wait whether a state lasts.
 */
const AFTER_SAMPLES = 50

/** The values of each series, one for each time that the servers were asked. It is undefined if there was none. */
export type Recording = { readonly series: ReadonlyMap<string, (string | undefined)[]>; readonly samples: number }

export type Scene = {
  readonly simulation: Simulation
  readonly cluster: SimCluster
  readonly client: Client
  readonly minutes: (count: number) => Promise<void>
  /** The names of the servers that Prometheus asks. */
  readonly targets: Set<string>
  /** Installs this version on a server that began as one of the last release. It takes effect at its next start. */
  readonly upgrade: (name: string) => void
}

/** These know only the protocol of the last release. */
const releasedLinks: CreateLinks = (world, options, handlers) =>
  createLinks(world, { ...options, highestProtocol: protocolOf(RELEASED.at(-1)?.level ?? 0) }, handlers)

export type Cast = {
  readonly servers: number
  /** The servers begin as those of the last release. */
  readonly areOlder?: boolean
}

/** Plays the story under a little load of all kinds. */
export async function record(
  { servers, areOlder = false }: Cast,
  story: (scene: Scene) => Promise<void>,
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
            askHttp(operator.world, address, '/metrics', (reply) => told(reply?.body)),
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
    await client.spaces.create('carts', { kind: 'available', copies: 3 })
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
    await story({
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

/** The metrics that the rules name. Parts of histograms have names of their own. */
const namesIn = (rules: string): ReadonlySet<string> =>
  new Set(rules.match(/\b(?:etcd|skein|grpc|process)_[a-z_]+/g) ?? [])

/**
 * Writes a series as promtool reads it. When a server does not answer, or tells a figure no more, Prometheus notes that
 * the series has ended. Otherwise its last value would count for five minutes more.
 */
function valuesOf(recorded: readonly (string | undefined)[], samples: number): string {
  const values = Array.from({ length: samples }, (_, at) => recorded[at])
  const told = values.map((value, at) => value ?? (at > 0 && values[at - 1] !== undefined ? 'stale' : '_'))
  return [...told, `${values.at(-1) ?? '_'}x${AFTER_SAMPLES}`].join(' ')
}

/** Returns the alerts that fire at any time of the recording: when each of them began, and the series that it names. */
export async function firing({ series, samples }: Recording): Promise<readonly string[]> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-alerts-'))
  const file = join(directory, 'recorded.json')
  const lastS = (samples + AFTER_SAMPLES) * INTERVAL_S
  // One question about the whole time costs promtool much less than one about each moment.
  const began = `min_over_time(timestamp(ALERTS{alertstate="firing"})[${lastS}s:${INTERVAL_S}s])`
  const test = {
    interval: `${INTERVAL_S}s`,
    input_series: Array.from(series, ([name, values]) => ({ series: name, values: valuesOf(values, samples) })),
    promql_expr_test: [{ expr: began, eval_time: `${lastS}s`, exp_samples: [] }],
  }
  const group_eval_order = ['skein-recorded', 'skein-alerts']
  // JSON is YAML as well.
  writeFileSync(
    file,
    JSON.stringify({ rule_files: [RULES], evaluation_interval: `${INTERVAL_S}s`, group_eval_order, tests: [test] }),
  )
  try {
    await promisify(execFile)('promtool', ['test', 'rules', file], { maxBuffer: 2 ** 28 })
    return []
  } catch (error) {
    const { stdout = '', stderr = '' } = error as { readonly stdout?: string; readonly stderr?: string }
    // It prints each sample that nobody expected as `{alertname="…", …} 1.23E+03`.
    const found = Array.from(`${stdout}\n${stderr}`.matchAll(/\{(alertname="[^}]*)\} ([\d.E+]+)/g))
    // Whatever else promtool has to say is a mistake of the recording.
    if (found.length === 0) throw error
    return found.map(([, labels, atS]) => `after ${Number(atS) / 60} minutes: ${labels}`).toSorted()
  } finally {
    rmSync(directory, { recursive: true })
  }
}
