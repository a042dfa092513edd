/** A worker as a killable process, with the client of any build. Each completion of a job writes a key of its own. */
import type * as Library from '../../../src/index.ts'
import { pause } from '../../support/processes.testkit.ts'

const [version, library, ...endpoints] = process.argv.slice(2)
if (process.send !== undefined && version !== undefined && library !== undefined) {
  process.on('disconnect', () => process.exit(0))
  const { Skein, codecs } = (await import(library)) as typeof Library
  const client = Skein.connect({ endpoints, timeoutMs: 60_000 })
  const done = client.with({ codec: codecs.text, prefix: 'done/' })
  client.queue('mails', codecs.text).work(
    async ({ value, token }) => {
      // Jobs take time, so that a killed worker holds some.
      await pause(2)
      return done.op.put(`${value}/${token}`, version)
    },
    { ttlSeconds: 5, onError: () => undefined },
  )
}
