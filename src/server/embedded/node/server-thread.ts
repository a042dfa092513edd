/** The entry point of an embedded server's worker thread. `thread.ts` is the host's side. */
import type { FromThread, ToThread } from './thread.ts'
import { startServer } from '../../index.ts'
import type { DependentSpace, ServerOptions, ServerStatus } from '../../../cluster/member/index.ts'
import { insideThread, loadTracing, openNodeWorld, readPageFiles } from '../../../platform/world/node/index.ts'

/** How often status changes are sent to the host thread. */
const STATUS_EVERY_MS = 100

const host = insideThread()
if (host !== undefined) run(host)

function run(port: NonNullable<typeof host>): void {
  const send = (message: FromThread): void => port.send(message)
  const world = openNodeWorld({
    tracing: loadTracing(),
    walThread: true,
    onFail(violation) {
      send({ type: 'failed', invariant: violation.invariant, message: violation.message })
      port.close()
    },
  })
  let status: (() => ServerStatus) | undefined
  let lastSent = ''
  const sendStatus = (): void => {
    if (status === undefined) return
    const current = status()
    const serialized = Object.values(current).join(' ')
    if (serialized === lastSent) return
    lastSent = serialized
    send({ type: 'status', status: current })
  }
  const pollStatus = (): void => {
    world.clock.setTimer(STATUS_EVERY_MS, () => {
      sendStatus()
      pollStatus()
    })
  }
  startServer(
    world,
    port.data as ServerOptions,
    (event) => {
      // Do not forward `failed` events: the World's `onFail` callback has already reported them to the host thread.
      if (event.type === 'failed') return
      sendStatus()
      send({ type: 'event', event })
    },
    (result) => {
      if (!result.ok) {
        send({ type: 'refused', error: result.error })
        world.stop()
        return port.close()
      }
      const running = result.value
      status = () => running.status()
      send({ type: 'started', clusterId: running.clusterId, address: running.address, status: status() })
      pollStatus()
      let lost: readonly DependentSpace[] = []
      const onStopped = (): void => {
        sendStatus()
        send({ type: 'stopped', lost })
        world.stop()
        port.close()
      }
      port.onMessage((message) => {
        if ((message as ToThread).type === 'stop') running.stop(onStopped, (spaces) => void (lost = spaces))
        else send({ type: 'condition', condition: running.condition() })
      })
    },
    readPageFiles(import.meta.url),
  )
}
