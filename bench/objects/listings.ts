/**
 * `npm run bench -- listings [NAMES]` lists 1,000 entries out of a million objects on three servers, with various
 * delimiters. It also reports peak server memory and the longest event-loop stall.
 */
import { Skein } from '../../src/index.ts'
import { othersShare } from '../cpu-usage.ts'
import { memoryMib, quantile } from '../operations/row.ts'
import { cpuMs, startSkein, type Cluster } from '../cluster.ts'
import { fillNames } from './bulk-metadata.ts'
import { BUCKET, connectS3 } from './s3.ts'

const SERVERS = 3
const PAGES = 30
const FOLDER = 1_000

/** The delimiter `/` gives folders of 1,000 objects, `-` one folder per object, and `|` a flat listing. */
const nameOf = (i: number): string =>
  `all/${String(Math.floor(i / FOLDER)).padStart(6, '0')}/${String(i % FOLDER).padStart(3, '0')}-x`

type Kind = { readonly what: string; readonly prefix: string; readonly delimiter: string }

const KINDS: readonly Kind[] = [
  { what: '1,000 names', prefix: '', delimiter: '' },
  { what: '1,000 names of one folder', prefix: 'all/', delimiter: '|' },
  { what: '1,000 folders that have one name each', prefix: 'all/', delimiter: '-' },
  { what: `1,000 folders that have ${FOLDER} names each`, prefix: 'all/', delimiter: '/' },
  { what: 'the one folder that has all names', prefix: '', delimiter: '/' },
]

export async function benchListings(names: number): Promise<void> {
  const share = othersShare()
  const cluster = await startSkein(SERVERS)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 })
  const s3 = connectS3({ endpoints: cluster.endpoints, signer: await client.accessKeys.create() })
  try {
    await s3.makeBucket()
    const began = performance.now()
    await fillNames(cluster, BUCKET, names, nameOf)
    console.log(`${names} names were written in ${((performance.now() - began) / 1_000).toFixed(0)} s`)
    console.log(
      `${''.padEnd(44)}${['median ms', 'longest ms', 'cpu ms', 'turn ms'].map((one) => one.padStart(11)).join('')}`,
    )
    // Warm up the JIT.
    for (let i = 0; i < PAGES; i++) await listThousand(s3, KINDS[i % KINDS.length] as Kind, '')
    for (const kind of KINDS) {
      const turns = await turnsOf(cluster)
      const cpuBefore = cpuMs(cluster)
      const tookMs: number[] = []
      for (let i = 0; i < PAGES; i++) {
        const after = nameOf(Math.floor((i * names) / (PAGES * 2)))
        const beganMs = performance.now()
        await listThousand(s3, kind, kind.prefix === '' ? '' : after)
        tookMs.push(performance.now() - beganMs)
      }
      tookMs.sort((a, b) => a - b)
      const figures = [quantile(tookMs, 0.5), tookMs.at(-1) ?? 0, (cpuMs(cluster) - cpuBefore) / PAGES]
      const longest = longestSince(turns, await turnsOf(cluster))
      console.log(
        `${kind.what.padEnd(44)}${figures.map((one) => one.toFixed(1).padStart(11)).join('')}${longest.padStart(11)}`,
      )
    }
    const most = cluster.pids.map((pid) => memoryMib(pid, 'VmHWM').toFixed(0))
    console.log(`The servers needed at most ${most.join(', ')} MiB.`)
    console.log(`Other programs took ${(share() * 100).toFixed(0)}% of the processors meanwhile.`)
  } finally {
    client.close()
    s3.close()
    await cluster.stop()
  }
}

/** Paginates until there are 1,000 entries, because a page may be short. */
async function listThousand(
  s3: ReturnType<typeof connectS3>,
  { prefix, delimiter }: Kind,
  after: string,
): Promise<void> {
  let entries = 0
  let token: string | undefined
  do {
    const page = await s3.page({
      prefix,
      delimiter,
      'max-keys': String(FOLDER - entries),
      ...(token === undefined ? { 'start-after': after } : { 'continuation-token': token }),
    })
    entries += page.entries
    token = page.next
  } while (token !== undefined && entries < FOLDER)
}

/** Each server's histogram of event-loop turn durations, in seconds. */
type Turns = readonly ReadonlyMap<string, number>[]

const turnsOf = async (cluster: Cluster): Promise<Turns> =>
  Promise.all(
    cluster.endpoints.map(async (endpoint) => {
      const text = await (await fetch(`http://${endpoint}/metrics`)).text()
      return new Map(
        Array.from(text.matchAll(/^skein_turn_seconds_bucket\{le="([^"]+)"\} (\d+)/gm), ([, le = '', count]) => [
          le,
          Number(count),
        ]),
      )
    }),
  )

/** The histogram bucket bound of the longest event-loop turn since `before`. */
function longestSince(before: Turns, now: Turns): string {
  const limits = now.map((turns, i) => {
    const since = (le: string): number => (turns.get(le) ?? 0) - (before[i]?.get(le) ?? 0)
    const all = since('+Inf')
    return Number(Array.from(turns.keys()).find((le) => since(le) === all) ?? 0)
  })
  return `< ${(Math.max(...limits) * 1_000).toFixed(0)}`
}
