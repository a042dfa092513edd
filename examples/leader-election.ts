/** Leader election among workers, with failover. A worker stops working when it loses leadership. */
import { codecs, Skein } from 'skein'
import { endpoints } from './endpoints.ts'

async function worker(name: string, rounds: number): Promise<void> {
  await using client = Skein.connect({ endpoints })
  const leadership = await client.election('example/workers').campaign(name, { ttlSeconds: 5 })
  console.log(`${name} leads, with token ${leadership.token}`)
  for (let i = 0; i < rounds && !leadership.signal.aborted; i++) {
    // The transaction is fenced by `held`, so a deposed leader changes nothing.
    await client
      .txn()
      .if(leadership.held)
      .do(client.with({ codec: codecs.text }).op.put('example/last-round', `${name} ${i}`))
      .commit()
  }
  await leadership.resign()
}

await using audience = Skein.connect({ endpoints })
const over = new AbortController()
const seen: string[] = []
const watching = (async () => {
  for await (const leader of audience.election('example/workers').observe({ signal: over.signal }))
    if (leader !== undefined && seen.at(-1) !== leader.text) seen.push(leader.text)
})().catch(() => {})

await Promise.all([worker('ann', 20), worker('bob', 20), worker('eve', 20)])
over.abort()
await watching
console.log(`seen to lead: ${seen.join(', ')}`)
