import { auth } from '../../../../lib/auth.ts'

const handle = async (request: Request): Promise<Response> => auth().handler(request)

export { handle as GET, handle as POST }
