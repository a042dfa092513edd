/** Validates a client's options, so that misconfiguration fails fast with a clear cause. */
import { checkStrictOption, clientKeyIn, refuse } from '../platform/base/index.ts'
import { checkTypes, type ClientOptions } from './rpc/index.ts'

const MAX_NAME_LENGTH = 100

/** Throws `invalid-request` for invalid options. Endpoints are validated by `checkedEndpoint`. */
export function checkOptions(options: ClientOptions): void {
  checkTypes(options)
  const { endpoints, auth, timeoutMs, metadata = {} } = options
  checkName(options.name)
  checkStrictOption(options.strict)
  if (!Array.isArray(endpoints) || endpoints.length === 0)
    reject("a client needs a list of endpoints, for instance endpoints: ['127.0.0.1:7701']")
  if (auth !== undefined && (typeof auth.username !== 'string' || typeof auth.password !== 'string'))
    reject('the option auth needs a username and a password, both strings')
  if (options.key !== undefined && (typeof options.key !== 'string' || clientKeyIn(options.key) === undefined))
    reject('the option key must be the client key that `skein auth key` prints, not the cluster key or a TLS key')
  for (const [name, value] of Object.entries<unknown>(metadata)) {
    if (!/^[\w.-]+$/.test(name))
      reject(`${JSON.stringify(name)} is not a valid metadata name: use letters, digits, "-", "_" and "."`)
    if (typeof value !== 'string' || /\p{Cc}/u.test(value)) reject(`the metadata ${name} must be a string of one line`)
  }
  if (timeoutMs !== undefined && !(timeoutMs > 0)) reject(`timeoutMs must be above 0, not ${timeoutMs}`)
}

/** A client's name is shown on one line and stored in values, so it must be short. */
function checkName(name: unknown): void {
  if (name === undefined || name === null) return
  if (typeof name !== 'string' || name.trim() === '' || name.length > MAX_NAME_LENGTH || /[^\S ]|\p{Cc}/u.test(name))
    reject(`the option name must be one line of 1 to ${MAX_NAME_LENGTH} characters`)
}

function reject(message: string): never {
  refuse('invalid-request', message)
}
