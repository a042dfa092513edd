/**
 * `npm run bench -- objects [PART...] [NAMES]` measures object storage on four servers with three replicas. By default all
 * parts run: `listing`, `others` and `loss`. `figures objects` compares puts and gets with Garage and MinIO.
 */
import { othersShare } from '../cpu-usage.ts'
import { measureListing, measureLoss, type Figure } from './loads.ts'
import { measureOthers } from './interference.ts'
import { connectS3, type S3 } from './s3.ts'
import type { Side } from './side.ts'
import { startSkeinSide } from './skein-side.ts'

const DEFAULT_NAMES = 3_000
/** A server that is down this long has its replicas replaced. The default is ten minutes. */
const REPLACE_AFTER = '1s'

/** `words` are the parts to run, and optionally the number of objects in the listed bucket. */
export async function benchObjects(words: readonly string[], isSmoke: boolean): Promise<void> {
  const names = Number(words.find((word) => /^\d+$/.test(word)) ?? DEFAULT_NAMES)
  const parts: Readonly<Record<string, (side: Side, s3: S3) => Promise<readonly Figure[]>>> = {
    listing: async (side, s3) => measureListing(side, s3, names),
    others: async (side) => measureOthers(side, isSmoke),
    loss: measureLoss,
  }
  const wanted = words.filter((word) => !/^\d+$/.test(word))
  const unknown = wanted.find((word) => !(word in parts))
  if (unknown !== undefined) throw new Error(`unknown part ${unknown}: choose from ${Object.keys(parts).join(', ')}`)
  const share = othersShare()
  console.log(`Node.js ${process.versions.node}${isSmoke ? '; smoke test: the figures mean nothing' : ''}`)
  const side = await startSkeinSide(['--replace-after', REPLACE_AFTER])
  const s3 = connectS3(side)
  try {
    await s3.makeBucket()
    for (const [name, measure] of Object.entries(parts)) {
      if (wanted.length > 0 && !wanted.includes(name)) continue
      for (const { what, value, digits } of await measure(side, s3)) console.log(`${what}: ${value.toFixed(digits)}`)
    }
  } finally {
    s3.close()
    await side.stop()
  }
  console.log(`Other programs took ${(share() * 100).toFixed(0)}% of the processors meanwhile.`)
}
