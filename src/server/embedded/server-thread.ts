/** The entry point of an embedded server's worker thread. `embedded.ts` is the host's side. */
import type { FromThread, ToThread } from './embedded.ts'
import { startServer } from '../index.ts'
import type { ServerOptions, ServerStatus } from '../../cluster/member/index.ts'
import { insideThread, loadTracing, openNodeWorld, readPageFiles } from '../../platform/world/node/index.ts'

/** How often status changes are sent to the host thread. */
const STATUS_EVERY_MS = 100

const host = insideThread()
if (host !== undefined) run(host)

function run(port: NonNullable<typeof host>): void {
  const tell = (message: FromThread): void => port.send(message)
  const world = openNodeWorld({
    tracing: loadTracing(),
    onFail(violation) {
      tell({ type: 'failed', invariant: violation.invariant, message: violation.message })
      port.close()
    },
  })
  let status: (() => ServerStatus) | undefined
  let told = ''
  const tellStatus = (): void => {
    if (status === undefined) return
    const now = status()
    const shown = Object.values(now).join(' ')
    if (shown === told) return
    told = shown
    tell({ type: 'status', status: now })
  }
  const tellOften = (): void => {
    world.clock.setTimer(STATUS_EVERY_MS, () => {
      tellStatus()
      tellOften()
    })
  }
  startServer(
    world,
    port.data as ServerOptions,
    (event) => {
      // Failures are already reported through the World's `onFail`.
      if (event.type === 'failed') return
      tellStatus()
      tell({ type: 'event', event })
    },
    (result) => {
      if (!result.ok) {
        tell({ type: 'refused', error: result.error })
        world.stop()
        return port.close()
      }
      const running = result.value
      status = () => running.status()
      tell({ type: 'started', address: running.address, status: status() })
      tellOften()
      port.onMessage((message) => {
        if ((message as ToThread).type !== 'stop') return
        running.stop(() => {
          tellStatus()
          tell({ type: 'stopped' })
          world.stop()
          port.close()
        })
      })
    },
    readPageFiles(import.meta.url),
  )
}
