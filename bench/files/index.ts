/**
 * `npm run bench -- files [PART...] [NAMES]` compares object storage with Debian's OpenStack Swift, if installed. Both
 * run four local servers with three replicas per object. By default all parts run: `sizes`, `listing`, `others` and
 * `loss`.
 */
import { othersShare } from '../machine.ts'
import type { Figure } from './loads.ts'
import { measureListing, measureLoss, measureSizes } from './loads.ts'
import { measureOthers } from './others.ts'
import type { S3 } from './s3.ts'
import { connectS3 } from './s3.ts'
import type { Side } from './side.ts'
import { startSkeinSide } from './skein-side.ts'
import { hasSwift, startSwiftSide } from './swift-side.ts'

/** Swift creates objects so slowly that its listing benchmark is capped at this many. */
const MOST_SWIFT_NAMES = 3_000
const USUAL_NAMES = 3_000

type Step = (side: Side, s3: S3) => Promise<readonly Figure[]>
type Part = { readonly name: string; readonly ours: Step; readonly theirs?: Step }

/** `names` is the number of objects in the bucket, of which 1,000 are listed. */
const partsOf = (names: number, isSmoke: boolean): readonly Part[] => {
  const sizes: Step = (side, s3) => measureSizes(side, s3, isSmoke)
  return [
    { name: 'sizes', ours: sizes, theirs: sizes },
    {
      name: 'listing',
      ours: (side, s3) => measureListing(side, s3, names),
      theirs: (side, s3) => measureListing(side, s3, Math.min(names, MOST_SWIFT_NAMES)),
    },
    { name: 'others', ours: (side) => measureOthers(side, isSmoke) },
    { name: 'loss', ours: measureLoss, theirs: measureLoss },
  ]
}

async function measure(start: () => Promise<Side>, steps: readonly Step[]): Promise<readonly Figure[]> {
  const side = await start()
  const s3 = connectS3(side)
  try {
    await s3.makeBucket()
    const figures: Figure[] = []
    for (const step of steps) {
      const measured = await step(side, s3)
      for (const { what, value, digits } of measured) console.log(`${side.name}: ${what}: ${value.toFixed(digits)}`)
      figures.push(...measured)
    }
    return figures
  } finally {
    s3.close()
    await side.stop()
  }
}

/** `words` are the benchmark parts to run, and optionally the object count for the listing benchmark. */
export async function benchFiles(words: readonly string[], isSmoke: boolean): Promise<void> {
  const names = Number(words.find((word) => /^\d+$/.test(word)) ?? USUAL_NAMES)
  const all = partsOf(names, isSmoke)
  const wanted = words.filter((word) => !/^\d+$/.test(word))
  const unknown = wanted.find((word) => !all.some(({ name }) => name === word))
  if (unknown !== undefined)
    throw new Error(`there is no part ${unknown}: give ${all.map(({ name }) => name).join(', ')}`)
  const parts = all.filter(({ name }) => wanted.length === 0 || wanted.includes(name))
  const share = othersShare()
  console.log(`Node.js ${process.versions.node}${isSmoke ? '; smoke test: the figures mean nothing' : ''}`)
  const ours = await measure(
    startSkeinSide,
    parts.map((part) => part.ours),
  )
  const peers = parts.flatMap(({ theirs }) => (theirs === undefined ? [] : [theirs]))
  const isCompared = peers.length > 0 && (await hasSwift())
  const theirs = isCompared ? await measure(startSwiftSide, peers) : []
  if (peers.length > 0 && !isCompared)
    console.log('Swift is not installed: apt-get install swift-proxy swift-account swift-container swift-object')
  console.log(`${''.padEnd(66)}${['Skein', 'Swift', 'ratio'].map((title) => title.padStart(10)).join('')}`)
  for (const { what, value, digits } of ours) {
    const peer = theirs.find((one) => one.what === what)?.value
    const cells = [
      value.toFixed(digits),
      peer?.toFixed(digits) ?? '',
      peer === undefined ? '' : (value / peer).toFixed(2),
    ]
    console.log(what.padEnd(66) + cells.map((cell) => cell.padStart(10)).join(''))
  }
  if (parts.some(({ name }) => name === 'listing'))
    console.log(`Listings were taken from ${names} names, with Swift from at most ${MOST_SWIFT_NAMES}.`)
  console.log(`Other programs took ${(share() * 100).toFixed(0)}% of the processors meanwhile.`)
}
