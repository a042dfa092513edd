/** `Skein.connect`: wires the client to the Node.js World. */
import { checkClientOptions, connectClient, type Client, type ClientOptions } from './client/index.ts'
import { bindContext, type Network, type World } from './platform/world/index.ts'
import { asyncContext, guardExitHandler, loadTracing, openNodeWorld } from './platform/world/node/index.ts'

/**
 * Creates a client for any etcd v3 cluster; it connects on first use. Throws `invalid-request` for invalid options.
 * `onFailed` is called if an internal invariant fails, which closes the client.
 *
 * ```ts
 * await using client = Skein.connect({ endpoints: ['127.0.0.1:7701'] })
 * ```
 */
export function connect(options: ClientOptions, onFailed: (violation: Error) => void = () => {}): Client {
  return connectThrough(({ network }) => network, options, onFailed)
}

/** Creates a client whose connections go through another network. */
export function connectThrough(
  networkOf: (world: World) => Network,
  options: ClientOptions,
  onFailed: (violation: Error) => void,
): Client {
  checkClientOptions(options)
  const notify = guardExitHandler(bindContext(asyncContext, onFailed))
  const world = openNodeWorld({
    tracing: loadTracing(),
    onFail(violation) {
      client.close()
      notify(violation)
    },
  })
  const client = connectClient({ ...world, network: networkOf(world) }, options)
  return client
}
