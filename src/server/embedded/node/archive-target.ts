/** Opens the target of `backup` for an embedded server. Its thread asks the application's for credentials. */
import type { BackupCredentials, BackupOptions, ServerOptions } from '../../../cluster/member/index.ts'
import { messageOf } from '../../../platform/base/index.ts'
import type { OpenArchiveTarget } from '../../index.ts'

export type CredentialsRequest = { readonly type: 'credentials'; readonly id: number }
export type CredentialsResponse = CredentialsRequest &
  ({ readonly credentials: BackupCredentials } | { readonly error: string })

/** A function cannot cross threads, so this stands for it. */
const IN_HOST_THREAD = 'in the host thread'

/** The S3 client is loaded only by a server that has `backup`. */
export const openArchiveTarget: OpenArchiveTarget = async (world, backup, dataDirectory) =>
  (await import('../../../ops/node/targets/index.ts')).openArchiveTarget(world, backup, dataDirectory)

export function withoutFunctions(options: ServerOptions): unknown {
  const { backup } = options
  return backup !== false && typeof backup?.credentials === 'function'
    ? { ...options, backup: { ...backup, credentials: IN_HOST_THREAD } }
    : options
}

/** Sends only the known fields: a provider's result may have others that cannot be cloned. */
export async function answerCredentials(
  { credentials }: BackupOptions,
  request: CredentialsRequest,
): Promise<CredentialsResponse> {
  try {
    const { accessKeyId, secretAccessKey, sessionToken, expiration } =
      (await credentials?.()) ?? ({} as BackupCredentials)
    return { ...request, credentials: structuredClone({ accessKeyId, secretAccessKey, sessionToken, expiration }) }
  } catch (thrown) {
    return { ...request, error: messageOf(thrown) }
  }
}

/** The other side of `withoutFunctions`, in the server's thread. */
export class RemoteCredentials {
  readonly #send: (request: CredentialsRequest) => void
  readonly #waiting = new Map<number, (response: CredentialsResponse) => void>()
  #requests = 0

  constructor(send: (request: CredentialsRequest) => void) {
    this.#send = send
  }

  into(options: ServerOptions): ServerOptions {
    const { backup } = options
    if (backup === undefined || backup === false || (backup?.credentials as unknown) !== IN_HOST_THREAD) return options
    return { ...options, backup: { ...backup, credentials: async () => this.#request() } }
  }

  onResponse(response: CredentialsResponse): void {
    this.#waiting.get(response.id)?.(response)
    this.#waiting.delete(response.id)
  }

  async #request(): Promise<BackupCredentials> {
    const id = this.#requests++
    const response = await new Promise<CredentialsResponse>((resolve) => {
      this.#waiting.set(id, resolve)
      this.#send({ type: 'credentials', id })
    })
    if ('error' in response) throw new Error(response.error)
    return response.credentials
  }
}
