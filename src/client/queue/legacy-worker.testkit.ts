/** Reimplements the queue protocol of 0.1.0 clients, to test rolling upgrades. */
import { codecs } from '../base/codec.ts'
import type { Client } from '../interface.ts'
import { orderOf, queueView } from './key-layout.ts'

export type OldJob = { readonly id: string; readonly value: string; complete(): Promise<boolean> }

export async function oldPush(client: Client, name: string, value: string, own?: string): Promise<void> {
  const jobs = queueView(client, { codec: codecs.text, prefix: `${name}/jobs/` })
  const { header } = await client.range({ key: `${name}/`, countOnly: true })
  const id =
    own ?? `${orderOf(header?.revision ?? 0)}-${Math.random().toString(16).slice(2).padEnd(16, '0').slice(0, 16)}`
  await client.txn().if(jobs.when(id).missing()).do(jobs.op.put(id, value)).commit()
}

/** Claims the unclaimed job with the smallest id, with a new lease per job. */
export async function oldTake(client: Client, name: string): Promise<OldJob | undefined> {
  const jobs = queueView(client, { codec: codecs.text, prefix: `${name}/jobs/` })
  const claims = queueView(client, { codec: codecs.text, prefix: `${name}/claims/` })
  const lease = await client.grantLease(15)
  for (;;) {
    const claimed = new Set((await claims.scan({ keysOnly: true }).all()).map(({ key }) => key))
    const free = (await jobs.scan().all()).find(({ key }) => !claimed.has(key))
    if (free === undefined) {
      await lease.revoke()
      return undefined
    }
    const { key: id } = free
    const taken = await client
      .txn()
      .if(claims.when(id).missing())
      .do(claims.op.put(id, 'old', { lease }))
      .commit()
    if (!taken.succeeded) continue
    const isOwn = claims.when(id).createRevision.equals(taken.revision)
    const found = await client.txn().if(isOwn).do(jobs.op.get(id)).commit()
    const job = found.succeeded ? found.results[0] : undefined
    if (job === undefined) {
      await client.txn().if(isOwn).do(claims.op.delete(id)).commit()
      continue
    }
    return {
      id,
      value: job.value,
      async complete() {
        const done = await client.txn().if(isOwn).do(jobs.op.delete(id), claims.op.delete(id)).commit()
        await lease.revoke()
        return done.succeeded
      },
    }
  }
}
