/** Live configuration: each process reads it at startup and then watches it, without missing a change. */
import { codecs, Skein } from 'skein'
import { endpoints } from './endpoints.ts'

type Config = { greeting: string; limit: number }

await using client = Skein.connect({ endpoints })
const settings = client.with({ codec: codecs.json<Config>(), prefix: 'config/' })
await settings.put('web', { greeting: 'hello', limit: 10 })

async function application(name: string, until: (config: Config) => boolean): Promise<void> {
  // Reads one key as a scan, which also reports the revision of the read.
  const scan = settings.scan({ from: 'web', to: 'web\0' })
  const [first] = await scan.all()
  let config = first?.value ?? { greeting: 'default', limit: 1 }
  console.log(`${name} begins with ${config.greeting}, ${config.limit}`)
  // Watch from just after the read's revision, to miss nothing. The key's own revision may already be compacted.
  for await (const { events } of settings.watch({ key: 'web', startRevision: (scan.revision ?? 0) + 1 })) {
    for (const { type, entry } of events) {
      if (type === 'put') config = entry.value
      console.log(`${name} goes on with ${config.greeting}, ${config.limit}`)
    }
    if (until(config)) return
  }
}

const running = Promise.all(['ann', 'bob'].map((name) => application(name, ({ limit }) => limit === 30)))
await settings.update('web', (config) => config && { ...config, limit: 20 })
await settings.update('web', (config) => config && { ...config, greeting: 'welcome', limit: 30 })
await running
