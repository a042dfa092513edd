/** The name that a hosting platform gives an application. Unlike its settings, that is not copied to staging. */

/** Each platform's documented variables that stay the same across deploys. */
const VARIABLES: readonly (readonly string[])[] = [
  ['FLY_APP_NAME'],
  // Cloud Run and Knative
  ['K_SERVICE'],
  ['RENDER_SERVICE_ID'],
  ['RAILWAY_ENVIRONMENT_ID', 'RAILWAY_SERVICE_ID'],
  ['KOYEB_SERVICE_ID'],
  // Azure Container Apps
  ['CONTAINER_APP_NAME'],
]

export function platformDeployment(variables: Readonly<Partial<Record<string, string>>>): string | undefined {
  const found = VARIABLES.find((names) => names.every((name) => (variables[name] ?? '') !== ''))
  return found?.map((name) => variables[name]).join('/')
}
