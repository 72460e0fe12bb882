#include "server/types.h"
