/** Reads the user of a command from `--user NAME[:PASSWORD]`, and passwords that are typed or piped in. */
import type { ClientOptions } from '../client/index.ts'
import { plainText, SkeinError } from '../platform/base/index.ts'
import { secretVariable } from '../platform/world/node/index.ts'
import { refuse, usage } from './exit.ts'
import { readInputText } from './input.ts'
import { option, type OptionSpecs, type Parsed } from './options.ts'

export const USER_OPTION: OptionSpecs = {
  user: option('NAME[:PASSWORD]', 'user to authenticate as; prompts for a missing password (default: SKEIN_USER)'),
}

/** Returns the credentials from `--user` or SKEIN_USER. Prompts on the terminal if they have no password. */
export async function userOf(parsed: Parsed): Promise<Pick<ClientOptions, 'auth'>> {
  const credentials = parsed.text('user') ?? secretVariable('SKEIN_USER') ?? ''
  if (credentials === '') return {}
  const colon = credentials.indexOf(':')
  if (colon >= 0) return { auth: { username: credentials.slice(0, colon), password: credentials.slice(colon + 1) } }
  // Never read the password from piped standard input: that may carry the value for `skein put`.
  if (!process.stdin.isTTY)
    usage(`--user ${credentials} has no password: give --user ${credentials}:PASSWORD, or set SKEIN_USER`)
  return { auth: { username: credentials, password: await typed(`Password of ${credentials}: `) } }
}

/** Adds the likely cause to a failed login. Such characters are not removed, because a password may have them. */
export function explainRejectedUser(parsed: Parsed, error: unknown): unknown {
  if (!(error instanceof SkeinError) || error.code !== 'authentication-failed') return error
  const credentials = parsed.text('user') === undefined ? secretVariable('SKEIN_USER') : undefined
  if (credentials === undefined || plainText(credentials).trim() === credentials) return error
  const { code, message, retryable } = error
  const hint = 'SKEIN_USER ends in white space, or has invisible characters or curly quotes. Enter it again.'
  return new SkeinError({ code, message, retryable, hint })
}

/** Asks for a new password twice. If standard input is not a terminal, its first line is the password. */
export async function newPassword(user: string): Promise<string> {
  const isTyped = process.stdin.isTTY
  const password = isTyped
    ? await typed(`New password of ${user}: `)
    : ((await readInputText('the password')).split(/\r?\n|\r$/, 1)[0] ?? '')
  // In a script an empty password usually means an unset secret, and would let anyone log in.
  if (password === '')
    refuse(
      'invalid-request',
      isTyped ? 'the password is empty' : `standard input has no password for ${user}`,
      'Type or pipe in a password. A user who logs in by a certificate is added with --no-password.',
    )
  if (isTyped && password !== (await typed('Repeat it: '))) usage('the two passwords differ')
  return password
}

const CONTROL = { end: '\r\n\u0004', erase: '\u007F\b', stop: '\u0003' } as const

/** Reads a line from the terminal without echo. */
function typed(question: string): Promise<string> {
  const { stdin, stderr } = process
  stderr.write(question)
  stdin.setRawMode(true)
  stdin.setEncoding('utf8')
  return new Promise((resolve) => {
    let line = ''
    const onData = (keys: string): void => {
      for (const key of keys) {
        if (CONTROL.erase.includes(key)) line = line.slice(0, -1)
        else if (!CONTROL.end.includes(key) && key !== CONTROL.stop) line += key
        else {
          stdin.off('data', onData)
          stdin.setRawMode(false)
          stdin.pause()
          stderr.write('\n')
          if (key === CONTROL.stop) process.kill(process.pid, 'SIGINT')
          else resolve(line)
          return
        }
      }
    }
    stdin.on('data', onData)
    stdin.resume()
  })
}
