/** The login form. Credentials are kept only in the page's memory. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { UserOptions } from '../../src/client/index.ts'
import { ErrorMessage } from './error-message.tsx'

type Props = {
  /** What the user logs in to, such as `the cluster`. */
  readonly to: string
  /** Rejects on a wrong password. */
  readonly login: (user: UserOptions) => Promise<void>
}

export function Login({ to, login }: Props): JSX.Element {
  const [username, setName] = useState('')
  const [password, setPassword] = useState('')
  const [problem, setProblem] = useState<unknown>()
  const submit = (event: Event): void => {
    event.preventDefault()
    setProblem(undefined)
    login({ username, password }).catch(setProblem)
  }
  return (
    <form class="login" onSubmit={submit}>
      <h2>Log in to {to}</h2>
      <label>
        User
        <input value={username} autocomplete="username" onInput={({ currentTarget }) => setName(currentTarget.value)} />
      </label>
      <label>
        Password
        <input
          type="password"
          value={password}
          autocomplete="current-password"
          onInput={({ currentTarget }) => setPassword(currentTarget.value)}
        />
      </label>
      <button disabled={username === ''}>Log in</button>
      {problem !== undefined && <ErrorMessage why={problem} />}
    </form>
  )
}
