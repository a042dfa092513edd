/** Measures a full ordered scan of a sharded space, with few and with many shards. */
import { inParallel } from '../operations/row.ts'
import { connectOurs } from './skein-side.ts'

const SCANNED_PARTS = [1, 16] as const
const WIDTH = 48

export async function benchScans(keys: number): Promise<void> {
  const { client, stop } = await connectOurs()
  try {
    for (const parts of SCANNED_PARTS) {
      const name = `scan-${parts}`
      const folder = (n: number): string => `${1_000 + (n % parts)}/`
      await client.spaces.createWide(name, { cuts: Array.from({ length: parts - 1 }, (_, i) => folder(i + 1)) })
      const space = client.space(name, { kind: 'wide' })
      const perTxn = 100
      await inParallel(keys / perTxn, WIDTH, async (txn) => {
        const puts = Array.from({ length: perTxn }, (_, i) =>
          space.op.put(`${folder(txn)}${txn}/${i}`, 'v'.repeat(100)),
        )
        await space
          .txn()
          .do(...puts)
          .commit()
      })
      const beganMs = performance.now()
      let found = 0
      for await (const page of space.scan().pages()) found += page.length
      const tookMs = performance.now() - beganMs
      if (found !== keys) throw new Error(`the scan found ${found} keys, and ${keys} were written`)
      console.log(
        `Skein, a scan of ${keys} keys in ${parts === 1 ? 'one shard' : `${parts} shards`}: ${tookMs.toFixed(0)} ms`,
      )
    }
  } finally {
    await stop()
  }
}
