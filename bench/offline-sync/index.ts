/**
 * `npm run bench -- offline-sync` compares `skein/edge` with the offline-sync libraries tinybase and yjs. Skein has three
 * servers and persists every write; the others have one in-memory server.
 */
import { fileURLToPath } from 'node:url'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import { othersShare } from '../cpu-usage.ts'
import type { BenchDevice, Side } from './side.ts'
import { skeinSide } from './skein-side.ts'
import { tinybaseSide } from './tinybase-side.ts'
import { yjsSide } from './yjs-side.ts'

const TURNS = 5
const ROOT = fileURLToPath(new URL('../../..', import.meta.url))

type Figures = {
  readonly bundleKb: number
  readonly firstMs: number
  readonly firstKb: number
  readonly heapKb: number
  readonly offlineMs: number
}

async function bundleKb({ bundled }: Side): Promise<number> {
  const { outputFiles } = await build({
    stdin: { contents: bundled, resolveDir: ROOT },
    bundle: true,
    write: false,
    minify: true,
    format: 'esm',
    platform: 'browser',
  })
  return gzipSync(outputFiles[0]?.contents ?? '').length / 1_000
}

function heapBytes(): number {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  collect()
  return process.memoryUsage().heapUsed
}

const median = (figures: readonly number[]): number =>
  figures.toSorted((a, b) => a - b)[Math.floor(figures.length / 2)] ?? Number.NaN

async function measure(side: Side, texts: number, offline: number): Promise<Figures> {
  await side.fill(texts)
  const first: { readonly ms: number; readonly kb: number }[] = []
  const devices: BenchDevice[] = []
  const emptyBytes = heapBytes()
  for (let turn = 0; turn < TURNS; turn++) {
    const began = performance.now()
    const device = await side.open()
    await device.until(texts)
    first.push({ ms: performance.now() - began, kb: device.receivedBytes / 1_000 })
    devices.push(device)
  }
  const heapKb = (heapBytes() - emptyBytes) / TURNS / 1_000
  await Promise.all(devices.map(async (device) => device.close()))
  const [phone, laptop] = [await side.open(), await side.open()]
  const offlineMs: number[] = []
  for (let turn = 0; turn < TURNS; turn++) {
    const from = texts + turn * offline
    await Promise.all([phone.until(from), laptop.until(from)])
    const began = performance.now()
    await phone.writeOffline(from, offline)
    await laptop.until(from + offline)
    offlineMs.push(performance.now() - began)
  }
  await Promise.all([phone.close(), laptop.close()])
  return {
    bundleKb: await bundleKb(side),
    firstMs: median(first.map(({ ms }) => ms)),
    firstKb: median(first.map(({ kb }) => kb)),
    heapKb,
    offlineMs: median(offlineMs),
  }
}

const ROWS: readonly (readonly [what: string, figure: keyof Figures, unit: string])[] = [
  ['bundle with gzip', 'bundleKb', 'kB'],
  ['until a new device shows all texts', 'firstMs', 'ms'],
  ['received for that', 'firstKb', 'kB'],
  ['memory of a device with them', 'heapKb', 'kB'],
  ['until writes without a connection have arrived', 'offlineMs', 'ms'],
]

export async function benchOfflineSync(isSmoke: boolean): Promise<void> {
  const [texts, offline] = isSmoke ? [200, 100] : [10_000, 1_000]
  const share = othersShare()
  console.log(
    `${texts} short texts, ${offline} writes without a connection; medians of ${TURNS}. Node.js ${process.versions.node}`,
  )
  const results: (readonly [string, Figures])[] = []
  for (const make of [skeinSide, tinybaseSide, yjsSide]) {
    const side = await make()
    try {
      results.push([side.name, await measure(side, texts, offline)])
    } finally {
      await side.close()
    }
  }
  const line = (cells: readonly string[]): void =>
    console.log(cells.map((cell, i) => (i === 0 ? cell.padEnd(50) : cell.padStart(14))).join(''))
  line(['', ...results.map(([name]) => name)])
  for (const [what, figure, unit] of ROWS)
    line([what, ...results.map(([, figures]) => `${figures[figure].toFixed(1)} ${unit}`)])
  console.log(`Other programs took ${(share() * 100).toFixed(0)}% of the processors meanwhile.`)
}
