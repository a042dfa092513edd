/** `Skein.connect`: wires the client to the Node.js World. */
import { checkClientOptions, connectClient, type Client, type ClientOptions } from './client/index.ts'
import { bindContext } from './platform/world/index.ts'
import { asyncContext, guardExitHandler, loadTracing, openNodeWorld, warn } from './platform/world/node/index.ts'

/**
 * Creates a client for any etcd v3 cluster; it connects on first use. Throws `invalid-request` for invalid options.
 * `onFailed` is called if an internal invariant fails, which closes the client.
 *
 * ```ts
 * await using client = Skein.connect({ endpoints: ['127.0.0.1:7701'] })
 * ```
 */
export function connect(options: ClientOptions, onFailed: (violation: Error) => void = () => {}): Client {
  checkClientOptions(options, warn)
  const notify = guardExitHandler(bindContext(asyncContext, onFailed))
  const client = connectClient(
    openNodeWorld({
      tracing: loadTracing(),
      onFail(violation) {
        client.close()
        notify(violation)
      },
    }),
    options,
  )
  return client
}
