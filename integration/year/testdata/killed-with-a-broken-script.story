# A daemon that came back stopped the service that it should have taken over, since its script could not be read.
week
     1s script-syntax-error      web owner      8s 0
     1s script-rights            db  owner      8s 0
     3s picket-killed-everywhere web owner      0s 0
