/** Service discovery: instances register with a lease, so a dead one drops out of the list that callers watch. */
import { once } from 'node:events'
import { codecs, Skein } from 'skein'
import { endpoints } from './endpoints.ts'

type Instance = { address: string }

async function announce(name: string, address: string): Promise<{ leave(): Promise<void> }> {
  const client = Skein.connect({ endpoints })
  const register = async () => {
    // The client keeps the lease alive as long as this process runs and can reach the servers.
    const lease = await client.grantLease(10)
    await client.with({ codec: codecs.json<Instance>(), prefix: 'service/mail/' }).put(name, { address }, { lease })
    return lease
  }
  let lease = await register()
  const leaving = new AbortController()
  const staying = (async () => {
    for (;;) {
      const next = AbortSignal.any([lease.signal, leaving.signal])
      if (!next.aborted) await once(next, 'abort')
      if (leaving.signal.aborted) return lease.revoke()
      // The lease expired during a long network failure, so register again.
      lease = await register().catch(() => lease)
    }
  })()
  return {
    async leave() {
      leaving.abort()
      await staying
      client.close()
    },
  }
}

await using client = Skein.connect({ endpoints })
const instances = client.with({ codec: codecs.json<Instance>(), prefix: 'service/mail/' })
const known = new Map<string, string>()
const scan = instances.scan()
for await (const { key, value } of scan) known.set(key, value.address)

const following = (async () => {
  for await (const { events } of instances.watch({ startRevision: (scan.revision ?? 0) + 1 })) {
    for (const { type, entry } of events) {
      if (type === 'put') known.set(entry.key, entry.value.address)
      else known.delete(entry.key)
      console.log(`mail is at: ${[...known.values()].sort().join(', ') || 'nobody'}`)
    }
    if (known.size === 0) return
  }
})()

const one = await announce('one', '10.0.0.1:25')
const two = await announce('two', '10.0.0.2:25')
await one.leave()
await two.leave()
await following
